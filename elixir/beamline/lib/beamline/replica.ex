defmodule Beamline.Replica do
  @moduledoc """
  Offers chosen functions of a module as a service, which Rust and Elixir nodes call by the module's name.

      children = [
        {Beamline.Replica, module: Shop.Orders, functions: [get: 1, place: 1], idempotent: [get: 1]}
      ]

  Each call runs in a new process. A caller that asks for a stream gets the items of the enumerable that the function
  returns. As under `:erpc`, linked processes exit when the call ends.

  If the caller times out or exits, a call that has not begun is dropped, and a stream is halted. Any other call runs to its
  end, unless its function is `:cancellable` or `:idempotent`. If it still runs after a minute, it is killed, and an error is logged.

  Put this child after everything that its functions need. When it stops, it leaves the service and waits for its
  running calls, so callers do not notice a restart.
  """

  use GenServer

  alias Beamline.{Config, Level, Options, Scope}
  alias Beamline.Replica.{Abandoned, Limiter, Rejection, Session, Statistics}

  @max_clients 10_000

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options) do
    id = {__MODULE__, Keyword.fetch!(options, :module)}
    %{id: id, start: {__MODULE__, :start_link, [options]}, shutdown: Keyword.get(options, :shutdown, 5000)}
  end

  @doc """
  Starts the replica.

  ## Options

    * `:module` - the module, which also names the service. Required.
    * `:functions` - the functions to offer, as `[name: arity]`. Required.
    * `:idempotent` - those of the functions that are safe to repeat. If a replica fails or freezes during such a call,
      the client sends it to another one. They are also cancellable.
    * `:cancellable` - those of the functions that are killed as soon as their caller leaves, such as a long poll.
    * `:limits` - concurrency limits by function name, as `[place: [running: 8, queued: 100]]`. Further calls are rejected
      as overloaded, and so are a client's calls beyond 10 000. Once calls miss their deadlines, so are the waiting calls
      that cannot finish in time.
    * `:shutdown` - how long the supervisor lets running calls finish. Defaults to 5000 ms.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options) do
    options = Options.validate!(options, [:module, :functions, :shutdown, idempotent: [], cancellable: [], limits: []])
    module = Code.ensure_loaded!(Keyword.fetch!(options, :module))
    functions = Keyword.fetch!(options, :functions)

    for entry <- functions, not exported?(module, entry) do
      raise ArgumentError,
            "cannot offer #{inspect(entry)}: #{inspect(module)} has no public function {name, arity} like it"
    end

    for mark <- [:idempotent, :cancellable], entry <- List.wrap(options[mark]), entry not in functions do
      raise ArgumentError, "cannot mark #{inspect(entry)} as #{mark}: it is not in :functions"
    end

    limits = Map.new(options[:limits], &limit!(&1, functions))

    GenServer.start_link(
      __MODULE__,
      {module, functions, options[:idempotent], List.wrap(options[:cancellable]), limits}
    )
  end

  defp exported?(module, {name, arity}) when is_atom(name) and arity in 0..255,
    do: function_exported?(module, name, arity)

  defp exported?(_module, _entry), do: false

  defp limit!({name, limit}, functions) do
    Keyword.has_key?(functions, name) || raise ArgumentError, "cannot limit #{inspect(name)}: it is not in :functions"

    with true <- Keyword.keyword?(limit),
         {:ok, limit} <- Keyword.validate(limit, [:running, queued: 0]),
         %{running: running, queued: queued} when running in 1..1_000_000 and queued in 0..1_000_000 <- Map.new(limit) do
      {name, {running, queued}}
    else
      _ -> raise ArgumentError, "cannot limit #{inspect(name)} to #{inspect(limit)}; use [running: 8, queued: 100]"
    end
  end

  @doc "Returns the replicas on this node, with the counts that `beamline services` shows."
  @spec list() :: [map()]
  def list do
    groups = if Process.whereis(Scope.name()), do: :pg.which_groups(Scope.name()), else: []
    for group <- Enum.sort(groups), pid <- :pg.get_local_members(Scope.name(), group), status <- status(pid), do: status
  end

  defp status(pid) do
    [GenServer.call(pid, :status)]
  catch
    :exit, _stopping -> []
  end

  @impl true
  def init({module, functions, idempotent, cancellable, limits}) do
    Process.flag(:trap_exit, true)
    {:ok, limiter} = GenServer.start_link(Limiter, limits)

    offered =
      Map.new(functions, fn {name, arity} ->
        function = %{
          name: name,
          key: {name, arity},
          idempotent?: {name, arity} in idempotent,
          limiter: if(limits[name], do: limiter),
          statistics: Statistics.new()
        }

        {{Atom.to_string(name), arity}, function}
      end)

    # A client of 0.1.7 sends no hints without that key.
    description = %{idempotent: idempotent, idempotent_without_sink: idempotent, hints: true}

    exports = %{module: module, functions: offered, description: description, undefined: Statistics.new()}
    exports = Map.merge(exports, %{config: Config.detect(), evidence: Rejection.evidence(module)})
    exports = Map.merge(exports, %{cancellable: cancellable ++ idempotent, abandoned: Abandoned.new_table()})
    {:ok, join(%{exports: exports, limiter: limiter, sessions: MapSet.new(), warned_at: nil})}
  end

  @impl true
  def handle_call(:status, _from, %{exports: exports} = state) do
    functions =
      for {{name, arity}, function} <- Enum.sort_by(exports.functions, &elem(&1, 0)) do
        Map.merge(%{name: name, arity: arity}, Statistics.read(function.statistics))
      end

    undefined = Statistics.read(exports.undefined).refused

    status = %{
      service: exports.module,
      clients: MapSet.size(state.sessions),
      functions: functions,
      undefined: undefined
    }

    {:reply, status, state}
  end

  @impl true
  def handle_info({:beamline_open, level, client}, state) when is_integer(level) and is_pid(client) do
    cond do
      Level.outdated?(level) ->
        reject(client, %{state | warned_at: Level.report_outdated(state.warned_at, "a client", node(client))})

      MapSet.size(state.sessions) >= @max_clients ->
        reject(client, state)

      true ->
        {:ok, session} = GenServer.start_link(Session, {state.exports, client, min(level, Level.current())})
        {:noreply, %{state | sessions: MapSet.put(state.sessions, session)}}
    end
  end

  def handle_info({:EXIT, limiter, reason}, %{limiter: limiter} = state), do: {:stop, reason, state}

  def handle_info({:EXIT, session, _reason}, state),
    do: {:noreply, update_in(state.sessions, &MapSet.delete(&1, session))}

  def handle_info({:DOWN, _ref, _, _scope, _reason}, state), do: {:noreply, join(state)}
  def handle_info(_other, state), do: {:noreply, state}

  # Each client closes its session once it has seen the replica leave and its calls have ended. The session then
  # waits for its abandoned calls.
  @impl true
  def terminate(reason, state) do
    if reason in [:normal, :shutdown] or match?({:shutdown, _}, reason) do
      if Process.whereis(Scope.name()), do: :pg.leave(Scope.name(), state.exports.module, self())
      for session <- state.sessions, do: receive(do: ({:EXIT, ^session, _reason} -> :ok))
    end

    Process.exit(state.limiter, :shutdown)
  end

  defp reject(client, state) do
    :erlang.send(client, {:beamline_session, 0, self(), 0}, [:noconnect])
    {:noreply, state}
  end

  defp join(state) do
    Process.monitor(Scope.ensure_started())
    :ok = :pg.join(Scope.name(), state.exports.module, self())
    state
  end
end
