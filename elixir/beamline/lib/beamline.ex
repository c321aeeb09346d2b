defmodule Beamline do
  @moduledoc """
  Runs a Rust program under a supervisor, and calls it like a module.

      children = [{Beamline, name: Pricing, crate: "native/pricing"}]

      Pricing.quote(%{sku: "tea", qty: 2})
      #=> {:ok, %{total: 10}}

  `mix beamline.new` creates the crate, and `mix compile.beamline` builds it and generates the module. The program is a
  separate OS process, so it cannot crash or block the VM.
  """

  alias Beamline.{Frame, Server}

  # A stream asks for this many items at a time, and stays at most two batches ahead of its consumer.
  @batch 16

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options), do: %{id: Keyword.fetch!(options, :name), start: {__MODULE__, :start_link, [options]}}

  @doc """
  Starts the program, and returns when it is ready.

  ## Options

    * `:name` - the module that the program exports. The process is registered under this name. Required.
    * `:crate` - the crate's directory. Its last segment names the program in `priv/beamline`.
    * `:program` - the path of an executable, instead of `:crate`.
    * `:env` - environment variables, as pairs of strings.
    * `:timeout` - the default timeout of a call. Defaults to 5000 ms.
    * `:start_timeout` - the time that the program has to become ready. Defaults to 30 000 ms.
    * `:cancel_timeout` - the time that a cancelled call has to stop before the program is killed. Defaults to 5000 ms.
    * `:node` - a node name, or `[name: name, visibility: visibility]`. With it, the program also joins this node's
      cluster. The visibility is `:visible` (the default), `:hidden`, or `:rust_only`, which keeps the node out of
      `Node.list/0` but lets the cluster's Rust nodes see each other.
    * `:erl_flags` - `erl` flags for that node, as a string.

  Each timeout can be `:infinity`.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options) do
    defaults = [env: [], timeout: 5000, start_timeout: 30_000, cancel_timeout: 5000, erl_flags: ""]
    options = Keyword.validate!(options, [:name, :crate, :program, :node | defaults])
    validate_node!(options[:node])
    GenServer.start_link(Server, Map.new(options), name: Keyword.fetch!(options, :name))
  end

  defp validate_node!([{_, _} | _] = node) do
    Keyword.validate!(node, [:name, :visibility])
    node[:name] || raise ArgumentError, "the option :node needs a :name"

    node[:visibility] in [nil, :visible, :rust_only, :hidden] ||
      raise ArgumentError, ":visibility must be :visible, :rust_only or :hidden, not #{inspect(node[:visibility])}"
  end

  defp validate_node!(_name), do: :ok

  @doc """
  Calls a function. The generated module does this for you; call it directly to pass a `:timeout`.

  An error in Rust is raised in the caller. Like `GenServer.call/3`, this exits with `{reason, location}` if the program
  is not running, exits, or does not reply in time. A timeout cancels the work in Rust.
  """
  @spec call(module(), atom(), list(), timeout: timeout()) :: term()
  def call(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    timeout = timeout(name, options)
    id = System.unique_integer([:positive])
    server = whereis(name)
    # The reference stays outside any tuple, so that the compiler lets `receive` skip older messages.
    ref = request(server, id, Frame.encode(:call, id, {function, arguments}))
    {:return, value} = await(server, id, ref, timeout, {name, function, length(arguments)})
    value
  end

  @doc """
  Returns a lazy stream of the items that a function sends to its last argument, a `beamline::port::Sink`.

  Halting the stream cancels the function. The `:timeout` applies to each item, and failures are those of `call/4`.
  """
  @spec stream(module(), atom(), list(), timeout: timeout()) :: Enumerable.t()
  def stream(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    location = {name, function, length(arguments)}

    Stream.resource(
      fn -> {open_stream(name, function, arguments), 1} end,
      &next_item(&1, timeout(name, options), location),
      fn {request, _position} -> cancel(request) end
    )
  end

  defp open_stream(name, function, arguments) do
    id = System.unique_integer([:positive])
    call = Frame.encode(:stream, id, {function, arguments ++ [%{beamline_sink: id}]})
    server = whereis(name)
    {server, id, request(server, id, [call, Frame.encode(:demand, id, 2 * @batch)])}
  end

  defp next_item({{server, id, ref} = request, position} = state, timeout, location) do
    case await(server, id, ref, timeout, location) do
      {:item, item} ->
        if rem(position, @batch) == 0, do: send(server, {:write, Frame.encode(:demand, id, @batch)})
        {[item], {request, position + 1}}

      {:return, _value} ->
        {:halt, state}
    end
  end

  defp timeout(name, []), do: Server.default_timeout(name)
  defp timeout(_name, timeout: timeout), do: timeout

  # Unlike a bare name, the tuple does not make `send` raise, so the monitor reports a missing server.
  defp whereis(name), do: Process.whereis(name) || {name, node()}

  @compile {:inline, request: 3}
  defp request(server, id, frames) do
    ref = :erlang.monitor(:process, server, alias: :demonitor)
    send(server, {:request, id, {self(), ref}, frames})
    ref
  end

  defp await(server, id, ref, timeout, location) do
    receive do
      {^ref, kind, term} ->
        if kind != :item, do: Process.demonitor(ref, [:flush])
        value = :erlang.binary_to_term(term)
        if kind == :raise, do: fail(value), else: {kind, value}

      {:DOWN, ^ref, _, _, reason} ->
        exit({reason, location})
    after
      timeout ->
        cancel({server, id, ref})
        exit({:timeout, location})
    end
  end

  defp fail({:error, :function_clause, [{_, _, _, [error_info: %{cause: cause}]}]}), do: raise(ArgumentError, cause)

  defp fail({class, reason, rust_stack}) do
    {:current_stacktrace, [_process_info, _fail | stack]} = Process.info(self(), :current_stacktrace)
    :erlang.raise(class, reason, rust_stack ++ stack)
  end

  defp cancel({server, id, ref}) do
    Process.demonitor(ref, [:flush])
    send(server, {:cancel, id})
    discard_replies(ref)
  end

  defp discard_replies(ref) do
    receive do
      {^ref, _kind, _term} -> discard_replies(ref)
    after
      0 -> :ok
    end
  end
end
