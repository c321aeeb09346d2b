defmodule Beamline.Service do
  @moduledoc """
  Calls a service: a module that runs on any number of connected Rust or Elixir nodes.

      children = [{Beamline.Service, name: Pricing}]

      Beamline.call(Pricing, :quote, [%{sku: "tea", qty: 2}])
      #=> {:ok, %{total: 10}}

  Each call goes to the less busy of two replicas, and to another one if it did not run. Replicas that are
  at least 10 ms farther away only get calls while the near ones are full, slow or failing. `Beamline.call/4`,
  `Beamline.stream/4` and the generated modules work as they do for a program. A call can also exit with these reasons:

  | reason | meaning |
  | --- | --- |
  | `:no_replica` | No replica took the call before its timeout. It did not run. |
  | `:overloaded` | The replicas that were tried are at their limit. The call did not run. |
  | `{:replica_down, node}` | The replica stopped or disconnected during the call, which may have run. |

  To offer an Elixir module as a service, use `Beamline.Replica`.
  """

  alias Beamline.{Config, Failure, Frame, Instances, Options, Reply, Stubs, Telemetry, TestMode}
  alias Beamline.Service.{Inquiry, Pool, Request}

  @limits [freeze_time: 1500, max_repeats: 2, retry_budget: 1000, calls_per_retry: 5, max_queued_bytes: 1024 ** 3]

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options), do: %{id: Keyword.fetch!(options, :name), start: {__MODULE__, :start_link, [options]}}

  @doc """
  Starts the client. It does not wait for a replica, and connects to no node.

  ## Options

    * `:name` - the service's module. The process is registered under this name. Required.
    * `:timeout` - the default timeout of a call, including retries and the wait for a replica. Defaults to 5000 ms.
    * `:freeze_time` - the silence after which a replica gets no more calls. Defaults to 1500 ms, and is at least 300.
    * `:max_repeats` - how often an idempotent call is repeated. Defaults to 2.
    * `:retry_budget` - the number of retries that can be made at once. Defaults to 1000.
    * `:calls_per_retry` - the number of calls that earn one retry back. Defaults to 5. With 0, retries are free.
    * `:max_queued_bytes` - while more than this waits to be sent to a replica, it counts as overloaded. Defaults to 1 GiB.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options) do
    Failure.default_mode!()
    options = Options.validate!(options, [:name, timeout: 5000] ++ @limits)

    for {option, _default} <- @limits, not (is_integer(options[option]) and options[option] >= 0) do
      raise ArgumentError, "#{inspect(option)} must be an integer of at least 0, not #{inspect(options[option])}"
    end

    options = [group: Keyword.fetch!(options, :name), node: :any] ++ options
    TestMode.start_child(fn -> start_pool(options) end)
  end

  @doc false
  @spec start_for_node(atom(), atom(), node(), timeout()) :: GenServer.on_start()
  def start_for_node(name, service, node, timeout),
    do: start_pool([name: name, group: service, node: node, timeout: timeout] ++ @limits)

  defp start_pool(options), do: GenServer.start_link(Pool, Map.new(options), name: options[:name])

  @doc "Returns the nodes whose replicas take calls now, sorted by name."
  @spec replicas(module()) :: [node()]
  def replicas(name) do
    location = {__MODULE__, :replicas, 1}
    config = Config.get(Instances.current(name))

    if config.service == nil and TestMode.enabled?() do
      [node()]
    else
      {_version, links} = Pool.links(service!(config, location), location)
      for %{status: :ready, node: node} <- links, do: node
    end
  end

  @doc """
  Calls a function on every replica at once, without retries, and returns the results sorted by node.

  It reaches the replicas on all connected nodes. The first call asks each of those nodes for its services, and waits up
  to 5 s for one that is silent. That does not delay the work on the other replicas.

  A failure is `{:error, {kind, reason}}`, with what `catch kind, reason` would get from `Beamline.call/4` under
  `on_failure: :exit`. This exits with `:no_replica` if it finds no replica within the `:timeout`.
  """
  @spec call_all(module(), atom(), list(), timeout: timeout()) :: [{node(), {:ok, term()} | {:error, {atom(), term()}}}]
  def call_all(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    options = Options.validate!(options, [:timeout])
    location = {name, function, length(arguments)}

    case Stubs.find(location, name, options) do
      nil -> call_replicas(location, arguments, options)
      stub -> [{node(), call_stub(stub, location, arguments, options)}]
    end
  end

  defp call_stub(stub, location, arguments, options) do
    {:ok, Stubs.call(stub, :service, location, arguments, [on_failure: :exit] ++ options)}
  catch
    kind, reason -> {:error, {kind, reason}}
  end

  defp call_replicas({name, function, _arity} = location, arguments, options) do
    config = Config.get(Instances.current(name))
    timeout = Keyword.get(options, :timeout, config.timeout)
    id = System.unique_integer([:positive])
    term = Frame.term({function, arguments})
    request = %Request{service: service!(config, location), location: location, id: id, kind: :call, term: term}
    carrier = Telemetry.call_carrier(config.traces?)
    deadline = if timeout == :infinity, do: :infinity, else: System.monotonic_time(:millisecond) + timeout
    call = &{&1.node, call_one(config, request, remaining(deadline), &1, carrier)}
    {links, unknown} = Pool.links_and_unknown_nodes(request.service, location)

    reach = fn
      {node, limit} -> concurrently(find_links(request, node, min(limit, deadline)), call)
      link -> [call.(link)]
    end

    results =
      with [] <- Enum.concat(concurrently(links ++ unknown, reach)) do
        concurrently(Request.await_links(request, remaining(deadline)), call)
      end

    List.keysort(results, 0)
  end

  defp find_links(request, node, deadline) do
    case Task.await(Task.async(Inquiry, :ask, [node, deadline]), :infinity) do
      :ok -> Pool.links_after_answer(request.service, node, request.location)
      :timeout -> []
    end
  end

  # `Task.async_stream/3` would pass each result through one more process. A task unlinks itself at its end, so that a
  # caller that traps exits gets no message.
  defp concurrently(items, work) do
    caller = self()

    run = fn item ->
      result = work.(item)
      Process.unlink(caller)
      result
    end

    Task.await_many(for(item <- items, do: Task.async(fn -> run.(item) end)), :infinity)
  end

  defp remaining(:infinity), do: :infinity
  defp remaining(deadline), do: max(deadline - System.monotonic_time(:millisecond), 0)

  defp call_one(config, request, timeout, link, carrier) do
    Telemetry.span(config.telemetry?, :call, request.location, fn ->
      case Request.send(request, timeout, {:only, link.pid}, carrier) do
        {_handle, {:return, term}} -> {:ok, Frame.value(term)}
        {handle, event} -> Reply.fail(event, handle, request.location)
      end
    end)
  catch
    kind, reason -> {:error, {kind, reason}}
  end

  defp service!(config, location), do: config.service || exit({:noproc, location})
end
