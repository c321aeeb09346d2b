# Event streams, and the Kino functions that consume a stream in the background.
%{call: call, define: define} = bridge
%{spawn_child: spawn_child} = children
%{describe: describe} = errors

# The number of callbacks that one `Kino.async_listen` runs at a time.
max_concurrency = 100

source? = &(is_struct(&1, Kino.Control) or is_struct(&1, Kino.Input) or match?({:interval, ms} when is_integer(ms), &1))

# Messages are tagged with a reference, so that streams in the same process stay apart.
subscribe = fn sources ->
  stream = make_ref()

  active =
    for {{wrap, source}, index} <- Enum.with_index(sources), into: %{} do
      case source do
        {:interval, ms} ->
          {index, {wrap, {:timer, ms, Process.send_after(self(), {{stream, index}, 0}, ms)}}}

        control ->
          call.(Kino.Control, :subscribe, [control, {stream, index}, self()])
          {index, {wrap, control}}
      end
    end

  {stream, active}
end

next_event = fn
  {_, active} = state when active == %{} ->
    {:halt, state}

  {stream, active} ->
    receive do
      {{^stream, index}, :topic_cleared, _} ->
        {[], {stream, Map.delete(active, index)}}

      {{^stream, index}, event} ->
        case active[index] do
          # Only one tick is pending at a time, so a slow consumer does not fill its message queue.
          {wrap, {:timer, ms, _}} ->
            timer = {:timer, ms, Process.send_after(self(), {{stream, index}, event + 1}, ms)}
            {[wrap.(%{type: :interval, iteration: event})], {stream, %{active | index => {wrap, timer}}}}

          {wrap, _control} ->
            {[wrap.(event)], {stream, active}}
        end
    end
end

flush = fn flush, stream ->
  receive do
    message when elem(elem(message, 0), 0) == stream -> flush.(flush, stream)
  after
    0 -> :ok
  end
end

unsubscribe = fn {stream, active} ->
  Enum.each(Map.values(active), fn
    {_, {:timer, _, timer}} -> Process.cancel_timer(timer)
    {_, control} -> call.(Kino.Control, :unsubscribe, [control, self()])
  end)

  flush.(flush, stream)
end

# Takes pairs of a function that wraps an event, and the event's source.
event_stream = fn sources ->
  for {_, source} <- sources, not source?.(source) do
    raise ArgumentError, "cannot stream events from #{inspect(source)}: expected a control, an input or an interval"
  end

  Stream.resource(fn -> subscribe.(sources) end, next_event, unsubscribe)
end

define.(Kino.Control, :stream, fn sources -> event_stream.(for source <- List.wrap(sources), do: {& &1, source}) end)

define.(Kino.Control, :tagged_stream, fn sources ->
  sources
  |> Enum.map(fn
    {tag, source} -> {&{tag, &1}, source}
    other -> raise ArgumentError, "cannot stream events from #{inspect(other)}: expected {tag, source}"
  end)
  |> event_stream.()
end)

to_stream = fn source ->
  cond do
    is_integer(source) and source >= 0 -> Stream.interval(source)
    source?.(source) -> call.(Kino.Control, :stream, [source])
    Enumerable.impl_for(source) -> source
    true -> raise ArgumentError, "cannot listen to #{inspect(source)}: expected a control, a stream or milliseconds"
  end
end

# Shows a failure in the cell instead of the node's log, and returns `fallback`.
guarded = fn fallback, run ->
  try do
    run.()
  catch
    kind, reason ->
      # Unlike `IO.puts`, this does not raise after the notebook has detached.
      text = "A listener failed:\n#{String.trim_trailing(describe.(kind, reason, __STACKTRACE__))}\n"
      :io.request(Process.group_leader(), {:put_chars, :unicode, text})
      fallback
  end
end

check_callback = fn callback, arity ->
  is_function(callback, arity) or
    raise ArgumentError, "expected a function of arity #{arity}, got: #{inspect(callback)}"
end

define.(Kino, :listen, fn source, state, callback ->
  check_callback.(callback, 2)
  stream = to_stream.(source)

  step = fn event, state ->
    case guarded.({:cont, state}, fn -> callback.(event, state) end) do
      {:cont, state} -> {:cont, state}
      :halt -> {:halt, state}
      other -> raise ArgumentError, "expected the listener to return {:cont, state} or :halt, got: #{inspect(other)}"
    end
  end

  spawn_child.(fn -> guarded.(:ok, fn -> Enum.reduce_while(stream, state, step) end) end)
end)

define.(Kino, :listen, fn source, callback ->
  check_callback.(callback, 1)
  call.(Kino, :listen, [source, nil, fn event, _ -> {:cont, callback.(event)} end])
end)

define.(Kino, :async_listen, fn source, callback ->
  check_callback.(callback, 1)
  run = fn event -> guarded.(:ok, fn -> callback.(event) end) end

  tasks =
    Task.async_stream(to_stream.(source), run, max_concurrency: max_concurrency, ordered: false, timeout: :infinity)

  call.(Kino, :listen, [tasks, & &1])
end)

define.(Kino, :animate, fn source, state, callback ->
  # Early versions of Kino pass only the state.
  callback = if is_function(callback, 1), do: fn _, state -> callback.(state) end, else: callback
  check_callback.(callback, 2)
  frame = call.(Kino, :render, [call.(Kino.Frame, :new, [[placeholder: false]])])

  step = fn event, state ->
    with {:cont, value, state} <- callback.(event, state) do
      call.(Kino.Frame, :render, [frame, value])
      {:cont, state}
    end
  end

  call.(Kino, :listen, [source, state, step])
  :"do not show this result in output"
end)

define.(Kino, :animate, fn source, callback ->
  check_callback.(callback, 1)
  call.(Kino, :animate, [source, nil, fn event, _ -> {:cont, callback.(event), nil} end])
end)

for module <- [Kino.Frame, Kino.VegaLite] do
  define.(module, :periodically, fn _widget, ms, state, callback ->
    check_callback.(callback, 1)
    ticks = Stream.concat([:now], Stream.interval(ms))
    call.(Kino, :listen, [ticks, state, fn _, state -> guarded.(:halt, fn -> callback.(state) end) end])
    :ok
  end)
end
