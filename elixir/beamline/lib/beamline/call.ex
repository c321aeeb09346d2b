defmodule Beamline.Call do
  @moduledoc false
  # One call or stream to a program or a service, from its options to its result. It runs in the caller.

  alias Beamline.{Deadline, Failure, Frame, Options, Packing, Reply, Resource, Route, Stubs, Telemetry, TestMode}
  alias Beamline.Service.Request

  # A stream asks for this many items at a time, and stays at most two batches ahead of its consumer.
  @batch 16

  @spec validate!(keyword()) :: keyword()
  def validate!([]), do: []
  def validate!(options), do: Options.validate!(options, [:key, :timeout, :to, :on_failure, :owner])

  @doc "Makes a call whose options are valid. The internal option `:probe` is that of `Beamline.Service.Request`."
  @spec call(mfa(), list(), keyword(), Packing.codec() | nil) :: term()
  def call(location, arguments, [], codec), do: measure(location, arguments, [], codec)

  def call(location, arguments, options, codec),
    do: Failure.capture(options, fn -> measure(location, arguments, options, codec) end)

  @doc "Makes a call as a part of a larger request, which has the span and reports the failure."
  @spec attempt(mfa(), list(), keyword(), Packing.codec() | nil) :: term()
  def attempt({name, _function, _arity} = location, arguments, options, codec),
    do: run(Route.read(name, arguments, options), location, arguments, [on_failure: :exit] ++ options, codec)

  @doc "Returns a stream whose options are valid."
  @spec stream(mfa(), list(), keyword()) :: Enumerable.t()
  def stream({name, _function, _arity} = location, arguments, options) do
    Failure.check_stream!(options)
    # The instance is the one that is chosen now, not when the stream runs.
    options = Route.pin(name, options)

    open = fn ->
      {config, timeout, _target} = route = Route.read(name, arguments, options)
      first = fn -> start(route, :stream, location, arguments, nil, nil) end
      span = Telemetry.start(config.telemetry?, :stream, location)
      %{first: first, handle: nil, position: 1, timeout: timeout, span: span, options: options}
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

    case start(route, :call, location, arguments, codec, options[:probe]) do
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

  defp shorten({_config, :infinity, _target} = route, _started), do: route

  defp shorten({config, timeout, target}, started),
    do: {config, max(timeout - (System.monotonic_time(:millisecond) - started), 0), target}

  # This arrives before the caller's exit, so the resources stay open.
  defp give_resources(_handle, []), do: nil

  defp give_resources({holder, id, _ref}, options) do
    if owner = options[:owner], do: send(holder, {:give_resources, id, owner})
  end

  @spec fail(Reply.event(), Reply.handle() | nil, mfa(), keyword()) :: no_return()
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
  defp start(route, kind, location, arguments, codec, probe) do
    send_call(route, kind, location, arguments, codec, probe)
  catch
    :exit, {reason, ^location} -> {nil, {:down, reason}}
  end

  defp send_call({%{service: nil} = config, timeout, target}, kind, location, arguments, codec, _probe) do
    server = Route.server(config, target)
    resource? = is_struct(target, Resource)
    id = if resource?, do: Resource.call_id(server), else: System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    request = program_request(config, location, arguments, resource?)
    # A resource can be in another program than the one that `config` describes.
    term = Packing.request(request, codec, if(resource?, do: 0, else: config.packing))
    # A stream's timeout applies to each item, and a server on another node may be too old for a hint.
    hint? = kind == :call and is_pid(server) and node(server) == node()
    frame = if hint?, do: Frame.program_call(id, Deadline.limit(timeout), term), else: Frame.wrap(kind, id, term)

    case Reply.request(server, id, if(demand == [], do: frame, else: [frame, demand]), timeout) do
      {_handle, {:down, reason}} when resource? and (reason == :noproc or elem(reason, 0) == :program_down) ->
        Route.gone!()

      reply ->
        reply
    end
  end

  defp send_call({config, timeout, target}, kind, {_name, function, _arity} = location, arguments, codec, probe) do
    id = System.unique_integer([:positive])
    {arguments, demand} = with_sink(kind, id, arguments)
    term = if codec, do: {codec, {function, arguments}}, else: Frame.term({function, arguments})
    request = %Request{service: config.service, location: location, id: id, kind: kind, term: term, demand: demand}

    Request.send(
      %{request | probe: probe},
      timeout,
      Route.replicas(config, target, location),
      Telemetry.carrier(config.traces?)
    )
  end

  # A program with one module may be too old to read a module's name.
  defp program_request(%{module: name}, {name, function, _arity}, arguments, false), do: {function, arguments}

  defp program_request(config, {name, function, _arity} = location, arguments, resource?) do
    if resource? or name in config.modules, do: {name, function, arguments}, else: exit({:noproc, location})
  end

  defp with_sink(:call, _id, arguments), do: {arguments, []}

  defp with_sink(:stream, id, arguments),
    do: {arguments ++ [%{beamline_sink: id}], Frame.encode(:demand, id, 2 * @batch)}

  defp next_item(%{handle: nil} = stream, location) do
    {handle, event} = stream.first.()
    emit(event, %{stream | handle: handle, first: nil}, location)
  end

  defp next_item(stream, location), do: emit(Reply.await(stream.handle, stream.timeout), stream, location)

  defp emit({:item, term}, %{handle: {server, id, _ref}, position: position} = stream, _location) do
    if rem(position, @batch) == 0, do: send(server, {:write, id, Frame.encode(:demand, id, @batch)})
    give_resources(stream.handle, stream.options)
    {[Frame.value(term)], %{stream | position: position + 1}}
  end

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
  end
end
