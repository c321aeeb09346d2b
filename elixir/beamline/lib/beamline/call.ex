defmodule Beamline.Call do
  @moduledoc false
  # One call or stream to a program or a service, from its options to its result. It runs in the caller.

  alias Beamline.{Credit, Deadline, Failure, Frame, Inflow, Options, Packing, Reply, Resource, Route, Source}
  alias Beamline.{Stubs, Telemetry, TestMode}
  alias Beamline.Service.Request

  @spec validate!(keyword()) :: keyword()
  def validate!([]), do: []
  def validate!([{:timeout, _timeout} = option] = options), do: with(:ok <- Options.check!(option), do: options)
  def validate!(options), do: Options.validate!(options, [:key, :timeout, :to, :on_failure, :owner])

  @doc """
  Makes a call whose options are valid. The internal option `:probe` is that of `Beamline.Service.Request`, and `:source` has
  the items to send.
  """
  @spec call(mfa(), list(), keyword(), Packing.codec() | nil) :: term()
  def call(location, arguments, [], codec), do: measure(location, arguments, [], codec)

  def call(location, arguments, options, codec),
    do: Failure.capture(options, fn -> measure(location, arguments, options, codec) end)

  @doc "Makes a call as a part of a larger request, which has the span and reports the failure."
  @spec attempt(mfa(), list(), keyword(), Packing.codec() | nil) :: term()
  def attempt({name, _function, _arity} = location, arguments, options, codec),
    do:
      run(Route.read(name, arguments, options), location, arguments, [on_failure: :exit, part?: true] ++ options, codec)

  @doc "Returns a stream whose options are valid. The reply of its codec is a list of items."
  @spec stream(mfa(), list(), keyword(), Packing.codec() | nil) :: Enumerable.t()
  def stream({name, _function, _arity} = location, arguments, options, codec) do
    Failure.check_stream!(options)
    # The instance is the one that is chosen now, not when the stream runs.
    options = Route.pin(name, options)

    open = fn ->
      {config, timeout, _target} = route = Route.read(name, arguments, options)
      first = fn -> start(route, :stream, location, arguments, codec, options) end
      span = Telemetry.start(config.telemetry?, :stream, location)
      stream = %{first: first, handle: nil, inflow: nil, source: options[:source], event: nil}
      Map.merge(stream, %{codec: codec, timeout: timeout, span: span, options: options})
    end

    Stream.resource(open, &next_item(&1, location), &close_stream/1)
  end

  defp measure({name, _function, _arity} = location, arguments, options, codec) do
    case Route.read(name, arguments, options) do
      {%{telemetry?: false}, _timeout, _target} = route -> run(route, location, arguments, options, codec)
      route -> Telemetry.span(true, :call, location, fn -> run(route, location, arguments, options, codec) end)
    end
  end

  defp run(route, location, arguments, options, codec) do
    started = if codec != nil and codec.fingerprint != nil, do: System.monotonic_time(:millisecond)

    case route |> start(:call, location, arguments, codec, options) |> send_items(route, options) do
      {handle, {:return, term}} ->
        if started && Packing.outdated?(term) do
          run(shorten(route, started), location, arguments, options, %{codec | fingerprint: nil})
        else
          give_resources(handle, options)
          Packing.reply(term, codec)
        end

      {handle, event} ->
        # The result may be on its way, with resources that would stay open until this process exits.
        if event == {:timeout, nil}, do: send(elem(handle, 0), {:abandon, elem(handle, 1)})
        fail(event, handle, location, options)
    end
  end

  defp send_items({handle, {:demand, term}}, {_config, timeout, _target}, options),
    do: {handle, Source.run(options[:source], handle, term, timeout)}

  defp send_items(reply, _route, _options), do: reply

  defp shorten({_config, :infinity, _target} = route, _started), do: route

  defp shorten({config, timeout, target}, started),
    do: {config, max(timeout - (System.monotonic_time(:millisecond) - started), 0), target}

  # This arrives before the caller's exit, so the resources stay open.
  defp give_resources(_handle, []), do: nil

  defp give_resources({holder, id, _ref}, options) do
    if owner = options[:owner], do: send(holder, {:give_resources, id, owner})
  end

  @spec fail(Reply.event(), Reply.handle() | nil, mfa(), keyword()) :: no_return()
  # As it is, the error of the enumerable's own call would say that this call did not run.
  defp fail({:source_failed, {:error, %{__struct__: Beamline.Error}, _stack} = caught}, _handle, location, _options),
    do: Reply.fail(caught, location)

  defp fail({:source_failed, {class, reason, stack}}, _handle, _location, _options),
    do: :erlang.raise(class, reason, stack)

  defp fail({:down, :resource_gone}, _handle, location, options) do
    raise ArgumentError, "the resource is gone, because its program or replica has stopped"
  rescue
    error -> Failure.report(:resource, {:error, error, __STACKTRACE__}, location, options)
  end

  defp fail(event, handle, location, options) do
    if event == {:down, :noproc} and TestMode.enabled?(), do: Stubs.missing!(location)

    try do
      Reply.fail(event, handle, location)
    catch
      class, reason -> Failure.report(source(event, location), {class, reason, __STACKTRACE__}, location, options)
    end
  end

  defp source({:not_understood, _exception}, _location), do: :not_understood
  defp source({:raise, {node, _term}}, _location), do: {:function, node}
  defp source({:raise, term}, location), do: program_source(Frame.value(term), location)
  defp source(_event, _location), do: :transport

  # A program has no frame for a call that it did not run. Only its function table creates these stacks.
  defp program_source({:error, reason, [{name, function, arguments, info}]}, {name, function, _arity}) do
    case {reason, info} do
      {:overloaded, [error_info: _cause]} -> :transport
      {:function_clause, [error_info: _cause]} -> :not_understood
      {:undef, _info} when is_list(arguments) -> :not_understood
      _other -> {:function, node()}
    end
  end

  defp program_source(_exception, _location), do: {:function, node()}

  # Sends a call, and returns its handle and its first event.
  defp start(route, kind, location, arguments, codec, options) do
    send_call(route, kind, location, arguments, codec, options)
  catch
    :exit, {reason, ^location} -> {nil, {:down, reason}}
    :exit, :resource_gone -> {nil, {:down, :resource_gone}}
  end

  defp send_call({%{service: nil} = config, timeout, target}, kind, location, arguments, codec, options) do
    server = Route.server(config, target)
    resource? = is_struct(target, Resource)
    id = if resource?, do: Resource.call_id(server), else: System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    request = program_request(config, location, {arguments, options[:source]}, resource?)
    # A resource can be in another program than the one that `config` describes.
    term = Packing.request(request, codec, if(resource?, do: 0, else: config.packing))
    time = if options[:source], do: timeout, else: Deadline.limit(timeout)
    # A stream's timeout applies to each item, so it has no hint.
    frame = if kind == :call, do: Frame.program_call(id, time, term), else: Frame.wrap(kind, id, term)

    case Reply.request(server, id, if(demand == [], do: frame, else: [frame, demand]), timeout) do
      {_handle, {:down, reason}} when resource? and (reason == :noproc or elem(reason, 0) == :program_down) ->
        Route.gone!()

      reply ->
        reply
    end
  end

  defp send_call({config, timeout, target}, kind, {_name, function, _arity} = location, arguments, codec, options) do
    id = System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    source = options[:source]
    function = Source.wire_name(function, source)

    Request.send(
      %Request{
        service: config.service,
        location: location,
        id: id,
        kind: if(kind == :call and source, do: :upload, else: kind),
        term: if(codec, do: {codec, {function, arguments}}, else: Frame.term({function, arguments})),
        demand: demand,
        probe: options[:probe]
      },
      timeout,
      Route.replicas(config, target, location),
      if(options[:part?], do: Telemetry.carrier(config.traces?), else: Telemetry.call_carrier(config.traces?))
    )
  end

  defp program_request(config, {name, function, _arity} = location, {arguments, source}, resource?) do
    if resource? or name == config.module or name in config.modules,
      do: {name, Source.wire_name(function, source), arguments},
      else: exit({:noproc, location})
  end

  defp with_sink(:call, _id, arguments), do: {arguments, []}

  # A replica or a program of 0.1.7 only sends `ITEMS` frames if `:lists` is set.
  defp with_sink(:stream, id, arguments),
    do:
      {arguments ++ [%{beamline_sink: id, lists: true, tables: true}], Frame.encode(:demand, id, Credit.first_window())}

  defp next_item(%{handle: nil} = stream, location) do
    asked_at = System.monotonic_time(:millisecond)
    {handle, event} = stream.first.()
    emit(event, %{stream | handle: handle, first: nil, inflow: Inflow.new(handle, stream.codec, asked_at)}, location)
  end

  defp next_item(%{event: {_kind, _contents} = event} = stream, location),
    do: emit(event, %{stream | event: nil}, location)

  defp next_item(stream, location) do
    case Inflow.take(stream.inflow) do
      {[], inflow} -> await(%{stream | inflow: inflow}, location)
      {items, inflow} -> {items, %{stream | inflow: inflow}}
    end
  end

  defp await(stream, location) do
    case Reply.await(stream.handle, 0) do
      # The event waits for the next step. If it raises, `close_stream/1` must have the source's new state.
      {:timeout, nil} ->
        {event, source} = Source.await(stream.source, stream.handle, stream.timeout)
        {[], %{stream | event: event, source: source, inflow: Inflow.record_wait(stream.inflow)}}

      event ->
        emit(event, stream, location)
    end
  end

  defp emit({kind, term}, stream, _location) when kind in [:item, :items] do
    give_resources(stream.handle, stream.options)
    {[], %{stream | inflow: Inflow.put(stream.inflow, kind, term)}}
  end

  defp emit({:demand, term}, stream, _location), do: {[], %{stream | source: Source.add_demand(stream.source, term)}}

  defp emit({:return, term}, stream, location) do
    Reply.check_stream!(Frame.value(term))
    {:halt, stream}
  catch
    :error, refusal -> Failure.report(:stream, {:error, refusal, __STACKTRACE__}, location, stream.options)
  end

  defp emit(event, stream, location), do: fail(event, stream.handle, location, stream.options)

  defp close_stream(stream) do
    if stream.handle, do: Reply.cancel(stream.handle)
    Telemetry.stop(stream.span)
    Source.close(stream.source)
  end
end
