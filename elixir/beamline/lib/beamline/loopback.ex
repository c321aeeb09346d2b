defmodule Beamline.Loopback do
  @moduledoc false
  # What this VM and a Rust node on the same machine need to meet, in tests and in development.

  @look_interval 30
  @quiet_looks 3

  @doc "Call this before `ensure_node/1`. Mnesia knows its tables by the node's name, and hangs if that changes."
  @spec check_mnesia() :: :ok | {:error, String.t()}
  def check_mnesia do
    if not Node.alive?() and Process.whereis(:mnesia_sup) != nil do
      {:error,
       "cannot connect to a Rust node: this VM has no name, and giving it one now would break Mnesia; " <>
         "start it with a name, as in: elixir --name app@127.0.0.1 -S mix TASK"}
    else
      :ok
    end
  end

  @doc """
  Waits until `ensure_node/1` would break no file that is being compiled. Such code holds encoded pids, which belong to
  another node once this one has a name.
  """
  @spec await_compiler(non_neg_integer()) :: :ok | :timeout
  def await_compiler(timeout), do: await_compiler(System.monotonic_time(:millisecond) + timeout, 0)

  # A stack only shows its innermost calls, so one look can miss the compiler.
  defp await_compiler(deadline, quiet_looks) do
    cond do
      Node.alive?() or quiet_looks == @quiet_looks ->
        :ok

      System.monotonic_time(:millisecond) >= deadline ->
        :timeout

      true ->
        Process.sleep(@look_interval)
        await_compiler(deadline, if(Enum.any?(Process.list(), &compiles?/1), do: 0, else: quiet_looks + 1))
    end
  end

  defp compiles?(pid) do
    case pid != self() and Process.info(pid, :current_stacktrace) do
      {:current_stacktrace, frames} -> List.keymember?(frames, Kernel.ParallelCompiler, 0)
      _own_or_gone -> false
    end
  end

  @doc "Makes this VM a node that accepts no connections, unless it is a node already."
  @spec ensure_node(String.t()) :: :ok
  def ensure_node(prefix) do
    name = :"#{prefix}_#{System.pid()}@127.0.0.1"

    case Node.alive?() || :net_kernel.start(name, %{name_domain: :longnames, dist_listen: false}) do
      true -> :ok
      {:ok, _pid} -> :ok
      {:error, {:already_started, _by_another_process}} -> :ok
    end
  end

  @doc "Returns the node with this name on loopback, in the form that this VM can reach."
  @spec node_name(String.t()) :: node()
  def node_name(name), do: :"#{name}@#{if :net_kernel.longnames(), do: "127.0.0.1", else: "localhost"}"

  @doc "Returns the variables that give a Rust node this name."
  @spec name_variables(node()) :: keyword()
  def name_variables(node),
    do: [RELEASE_NODE: node, RELEASE_DISTRIBUTION: if(:net_kernel.longnames(), do: :name, else: :sname)]

  @doc "Returns the variables that keep a Rust node on loopback, and off the port of Phoenix."
  @spec variables() :: keyword()
  def variables,
    do: [BEAMLINE_HTTP_ADDRESS: "127.0.0.1", ERL_FLAGS: "-kernel inet_dist_use_interface {127,0,0,1}", PORT: 0]
end
