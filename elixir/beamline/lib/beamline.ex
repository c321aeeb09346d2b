defmodule Beamline do
  @moduledoc """
  Runs a Rust program under a supervisor, and calls it like a module.

      children = [{Beamline, name: Pricing, crate: "native/pricing"}]

      Pricing.quote(%{sku: "tea", qty: 2})
      #=> {:ok, %{total: 10}}

  `mix beamline.new` creates the crate, and `mix compile.beamline` builds it and generates the module. The program is a
  separate OS process, so it cannot crash or block the VM. If it crashes, this child restarts it.

  If the module runs on other nodes instead, start `Beamline.Service` in place of this child. The calls stay the same.
  """

  alias Beamline.{Callbacks, Frame, NodeSettings, Pool, Reply, Resource, Route, Server, Telemetry}
  alias Beamline.Service.Request

  # A stream asks for this many items at a time, and stays at most two batches ahead of its consumer.
  @batch 16

  @typedoc "An option of `call/4` or `stream/4`."
  @type option :: {:timeout, timeout()} | {:key, String.Chars.t()} | {:to, GenServer.name() | Resource.t()}

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options) do
    spec = %{id: Keyword.fetch!(options, :name), start: {__MODULE__, :start_link, [options]}}
    if Keyword.get(options, :pool_size, 1) == 1, do: spec, else: Map.put(spec, :type, :supervisor)
  end

  @doc """
  Starts the program, and returns when it is ready.

  ## Options

    * `:name` - a module that the program exports. The child is registered under this name, and gets the calls to all of the
      program's modules. With `:module`, it can be any `GenServer` name. Required.
    * `:module` - a module that the program exports, for a named instance. See `with_instance/2`.
    * `:crate` - the crate's directory. Its last segment names the program in `priv/beamline`.
    * `:program` - the path of an executable, instead of `:crate`.
    * `:env` - environment variables, as pairs of strings.
    * `:pool_size` - the number of programs to run. Each call goes to the one with the fewest calls, unless that
      fails much more often than most. Defaults to 1.
    * `:callbacks` - the functions that Rust may call, such as `[&Shop.Stock.left/1]`.
    * `:max_backoff` - the longest pause before a program that keeps crashing is restarted. Defaults to 5000 ms.
    * `:restart_program` - with `false`, the child exits with its program, and leaves the restart to its supervisor.
    * `:timeout` - the default timeout of a call. Defaults to 5000 ms.
    * `:start_timeout` - the time that the program has to become ready. Defaults to 30 000 ms.
    * `:cancel_timeout` - the time that a cancelled call has to stop before the program is killed. Defaults to 5000 ms.
      A blocking function without a limit may run on, unless 256 others were running when it started.
    * `:node` - a node name, or `[name: name, visibility: visibility]`. With it, the program also joins this node's
      cluster, and serves its module there. The visibility is `:visible` (the default), `:hidden`, or `:rust_only`, which keeps the node out of
      `Node.list/0` but lets the cluster's Rust nodes see each other.
    * `:erl_flags` - `erl` flags for that node, as a string.

  Each timeout can be `:infinity`.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options) do
    times = [timeout: 5000, start_timeout: 30_000, cancel_timeout: 5000, max_backoff: 5000]
    defaults = [env: [], node: nil, erl_flags: "", pool_size: 1, callbacks: [], restart_program: true] ++ times
    options = Keyword.validate!(options, [:name, :module, :crate, :program | defaults])
    name = Keyword.fetch!(options, :name)
    module = Keyword.get(options, :module, name)
    NodeSettings.validate!(options[:node])
    is_atom(module) || raise ArgumentError, "a child named #{inspect(name)} needs the option :module"

    for {option, least} <- [pool_size: 1, max_backoff: 0],
        not (is_integer(options[option]) and options[option] >= least) do
      raise ArgumentError, "#{inspect(option)} must be an integer of at least #{least}, not #{inspect(options[option])}"
    end

    options = Map.merge(Map.new(options), %{module: module, member: nil, callbacks: Callbacks.new(options[:callbacks])})

    if options.pool_size == 1,
      do: GenServer.start_link(Server, options, name: name),
      else: Supervisor.start_link(Pool, options, name: name)
  end

  @doc """
  Runs `work`, and sends this process's calls to the instance's modules to that instance. Other processes are not affected.

      start_supervised!({Beamline, name: :tenant_a, module: Pricing, crate: "native/pricing"})
      Beamline.with_instance(:tenant_a, fn -> Pricing.quote(order) end)

  It exits with `:noproc` if there is no such instance.
  """
  @spec with_instance(GenServer.name(), (() -> result)) :: result when result: var
  defdelegate with_instance(name, work), to: Route

  @doc """
  Calls a function of a program or a service. The generated module does this for you; call it directly to pass options.

  An error in the function is raised in the caller. Like `GenServer.call/3`, this exits with `{reason, location}` if
  the program is not running, exits, or does not reply in time. A timeout cancels the work. The reason is `:overloaded`
  if the function has reached its limit, and `{:program_down, cause}` while a crashed program waits for its restart.
  `Beamline.Service` lists the further reasons of a service.

  ## Options

    * `:timeout` - replaces the child's timeout.
    * `:key` - sends all calls with this key to the same replica of a service, or the same program of a pool.
    * `:to` - the name of an instance, or a `Beamline.Resource` whose program or replica gets the call.
  """
  @spec call(module(), atom(), list(), [option()]) :: term()
  def call(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    {config, timeout, target} = Route.read(name, arguments, options)
    location = {name, function, length(arguments)}

    Telemetry.span(config.telemetry?, :call, location, fn ->
      {handle, event} = start(config, :call, location, arguments, timeout, target)
      # The result may be on its way, with resources that would stay open until this process exits.
      if event == {:timeout, nil}, do: send(elem(handle, 0), {:abandon, elem(handle, 1)})
      {:return, value} = Reply.value(event, handle, location)
      value
    end)
  end

  @doc """
  Returns a lazy stream of the items that a Rust function sends to its last argument, a `Sink`. For a service in
  Elixir, the items are those of the enumerable that the function returns.

  Halting the stream cancels the function. The `:timeout` applies to each item, and failures are those of `call/4`.
  If the function returns `{:error, reason}`, the stream raises an `ErlangError` with that tuple.
  """
  @spec stream(module(), atom(), list(), [option()]) :: Enumerable.t()
  def stream(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    location = {name, function, length(arguments)}

    # The instance is the one that is chosen now, not when the stream runs.
    options = Route.pin(name, options)

    open = fn ->
      {config, timeout, target} = Route.read(name, arguments, options)
      first = fn -> start(config, :stream, location, arguments, timeout, target) end
      span = Telemetry.start(config.telemetry?, :stream, location)
      %{first: first, handle: nil, position: 1, timeout: timeout, span: span}
    end

    Stream.resource(open, &next_item(&1, location), &close_stream/1)
  end

  # Sends a call, and returns its handle and its first event.
  defp start(%{service: nil} = config, kind, {name, function, _arity} = location, arguments, timeout, target) do
    server = Route.server(config, target)
    resource? = is_struct(target, Resource)
    id = if resource?, do: Resource.call_id(server), else: System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    # A program with one module may be too old to read a module's name.
    short? = name == config.module and not resource?
    term = Frame.term(if short?, do: {function, arguments}, else: {name, function, arguments})
    short? or resource? or name in config.modules or exit({:noproc, location})

    frame = Frame.wrap(kind, id, term)

    case Reply.request(server, id, if(demand == [], do: frame, else: [frame, demand]), timeout) do
      {_handle, {:down, reason}} when resource? and (reason == :noproc or elem(reason, 0) == :program_down) ->
        Route.gone!()

      reply ->
        reply
    end
  end

  defp start(config, kind, {_name, function, _arity} = location, arguments, timeout, target) do
    id = System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    term = Frame.term({function, arguments})
    request = %Request{service: config.service, location: location, id: id, kind: kind, term: term, demand: demand}
    Request.send(request, timeout, Route.replicas(config, target, location), Telemetry.carrier(config.traces?))
  end

  defp with_sink(:call, _id, arguments), do: {arguments, []}

  defp with_sink(:stream, id, arguments),
    do: {arguments ++ [%{beamline_sink: id}], Frame.encode(:demand, id, 2 * @batch)}

  defp next_item(%{handle: nil} = stream, location) do
    {handle, event} = stream.first.()
    emit(event, %{stream | handle: handle, first: nil}, location)
  end

  defp next_item(stream, location), do: emit(Reply.await(stream.handle, stream.timeout), stream, location)

  defp emit(event, %{handle: {server, id, _ref}, position: position} = stream, location) do
    case Reply.value(event, stream.handle, location) do
      {:item, item} ->
        if rem(position, @batch) == 0, do: send(server, {:write, id, Frame.encode(:demand, id, @batch)})
        {[item], %{stream | position: position + 1}}

      {:return, result} ->
        Reply.check_stream!(result)
        {:halt, stream}
    end
  end

  defp close_stream(stream) do
    if stream.handle, do: Reply.cancel(stream.handle)
    Telemetry.stop(stream.span)
  end
end
