defmodule Beamline.Callbacks do
  @moduledoc false
  # The calls that a program makes to Elixir. Each runs in a process that is linked to the server, and sends it the reply.

  alias Beamline.{Callers, Frame}

  @max_running 10_000

  # `running` maps each call's id to its process, and `ids` does the reverse.
  defstruct allowed: [], running: %{}, ids: %{}

  @type t :: %__MODULE__{}

  @doc "Checks the option `:callbacks`."
  @spec new([function() | mfa()]) :: t()
  def new(functions), do: %__MODULE__{allowed: Enum.map(functions, &mfa/1)}

  defp mfa({module, function, arity} = mfa) when is_atom(module) and is_atom(function) and is_integer(arity), do: mfa

  defp mfa(function) do
    (is_function(function) and Function.info(function, :type) == {:type, :external}) ||
      raise ArgumentError, ":callbacks takes named functions such as &Shop.Stock.left/1, not #{inspect(function)}"

    info = Function.info(function)
    {info[:module], info[:name], info[:arity]}
  end

  @doc "Returns the id of the call that a callback belongs to, or 0, and its term. This copies no large term."
  @spec split(iodata()) :: {non_neg_integer(), iodata()}
  def split(payload) do
    case :erlang.iolist_to_iovec(payload) do
      [<<131, 0, call::64, first::binary>> | parts] -> {call, [131, first | parts]}
      _term -> {0, payload}
    end
  end

  @doc "Starts a call. Returns a reply if it cannot run."
  @spec start(t(), non_neg_integer(), iodata(), pid() | nil) :: {iodata(), t()}
  def start(callbacks, id, _term, _caller) when map_size(callbacks.running) >= @max_running,
    do: {Frame.encode(:raise, id, {:error, :system_limit}), callbacks}

  def start(%{allowed: allowed} = callbacks, id, term, caller) do
    pid = spawn_link(__MODULE__, :serve, [self(), allowed, id, term, caller])
    {[], %{callbacks | running: Map.put(callbacks.running, id, pid), ids: Map.put(callbacks.ids, pid, id)}}
  end

  @doc "Runs a call. Its exit also ends the processes that the function has linked."
  @spec serve(pid(), [mfa()], non_neg_integer(), iodata(), pid() | nil) :: no_return()
  def serve(server, allowed, id, term, caller) do
    if caller, do: Callers.inherit(caller)
    send(server, {:called_back, self(), run(allowed, id, term)})
    exit(:shutdown)
  end

  defp run(allowed, id, term) do
    {module, function, arguments} = Frame.value(term)
    arity = length(arguments)

    {module, function, arity} in allowed ||
      raise "Rust may not call #{Exception.format_mfa(module, function, arity)}; add it to the child's :callbacks"

    Frame.encode(:return, id, apply(module, function, arguments))
  catch
    class, reason -> Frame.encode(:raise, id, {class, Exception.normalize(class, reason, __STACKTRACE__)})
  end

  @doc "Forgets a process, and returns its call's id if that is still waiting for a reply."
  @spec finish(t(), pid()) :: {non_neg_integer() | nil, t()}
  def finish(callbacks, pid) do
    {id, ids} = Map.pop(callbacks.ids, pid)
    {id, %{callbacks | ids: ids, running: Map.delete(callbacks.running, id)}}
  end

  @spec cancel(t(), non_neg_integer()) :: t()
  def cancel(callbacks, id) do
    case callbacks.running do
      %{^id => pid} ->
        Process.exit(pid, :kill)
        elem(finish(callbacks, pid), 1)

      _ ->
        callbacks
    end
  end

  @spec cancel_all(t()) :: t()
  def cancel_all(callbacks), do: callbacks.running |> Map.keys() |> Enum.reduce(callbacks, &cancel(&2, &1))
end
