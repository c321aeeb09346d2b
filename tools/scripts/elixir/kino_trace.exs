# Draws the messages that a function causes for `Kino.Process`, as a Mermaid sequence diagram.
#
# A node has only one sequential tracer. This never replaces another tool's tracer, and removes its own even if the cell
# is cancelled.
%{call: call, define: define, untraced_request: untraced_request} = bridge
%{spawn_child: spawn_child} = children
%{escape: escape, registered_name: registered_name} = kino_tree

max_messages = 200

resolve = fn process -> (is_atom(process) && Process.whereis(process)) || process end

# Loading code and printing are not part of what the user wants to see.
shown? = fn ends, targets ->
  hidden = Enum.map([:code_server, :erl_prim_loader, Process.group_leader()], resolve)
  not Enum.any?(ends, &(&1 in hidden)) and (targets == [:all] or Enum.any?(ends, &(&1 in targets)))
end

collect = fn collect, targets, events ->
  receive do
    {:seq_trace, _, {:send, _, from, to, message}, time} ->
      is_shown = not match?({:spawn_reply, _, _, _}, message) and shown?.([from, resolve.(to)], targets)
      events = if is_shown, do: [{time, from, resolve.(to), message} | events], else: events
      if length(events) > max_messages, do: events, else: collect.(collect, targets, events)

    {:seq_trace, _, _, _} ->
      collect.(collect, targets, events)

    _stop_or_caller_down ->
      events
  end
end

run_tracer = fn caller, targets ->
  Process.monitor(caller)
  events = collect.(collect, targets, [])
  :seq_trace.reset_trace()
  :seq_trace.set_system_tracer(false)
  send(caller, {self(), Enum.sort(events)})
end

# The group leader of traced code. It lasts as long as the cell, because spawned processes inherit it.
relay = fn relay ->
  receive do
    {:io_request, from, tag, request} ->
      send(from, {:io_reply, tag, untraced_request.(Process.group_leader(), request)})
  end

  relay.(relay)
end

trace = fn targets, function ->
  if other = :seq_trace.get_system_tracer() do
    raise "cannot trace messages: #{inspect(other)} is already this node's sequential tracer; try again later"
  end

  {caller, leader} = {self(), Process.group_leader()}
  Process.group_leader(caller, spawn_child.(fn -> relay.(relay) end))
  tracer = spawn(fn -> run_tracer.(caller, targets) end)
  :seq_trace.set_system_tracer(tracer)
  for flag <- [:strict_monotonic_timestamp, :send], do: :seq_trace.set_token(flag, true)

  outcome =
    try do
      {:ok, function.()}
    catch
      kind, reason -> {kind, reason, __STACKTRACE__}
    end

  :seq_trace.set_token([])
  Process.group_leader(caller, leader)
  delivered = :erlang.trace_delivered(:all)
  receive do: ({:trace_delivered, :all, ^delivered} -> send(tracer, :stop))
  events = receive do: ({^tracer, events} -> events)

  case outcome do
    {:ok, result} -> {result, events}
    {kind, reason, stack} -> :erlang.raise(kind, reason, stack)
  end
end

brief = &String.replace(inspect(&1, limit: 5, printable_limit: 40), ~r/(#Reference|#Function)<[^>]*>/, "\\1")

default_label = fn
  message when elem(message, 0) == :spawn_request -> "spawn"
  {:"$gen_call", _, request} -> "call #{brief.(request)}"
  {:"$gen_cast", request} -> "cast #{brief.(request)}"
  {:DOWN, _, _, _, reason} -> "down #{brief.(reason)}"
  {:EXIT, _, reason} -> "exit #{brief.(reason)}"
  {tag, reply} when is_reference(tag) or hd(tag) == :alias -> "reply #{brief.(reply)}"
  message -> brief.(message)
end

label = fn message, custom ->
  case custom && custom.(message) do
    {:ok, text} -> escape.(text)
    _ -> escape.(default_label.(message))
  end
end

references = fn
  _, reference when is_reference(reference) -> [reference]
  _, [:alias | reference] -> [reference]
  references, tuple when tuple_size(tuple) <= 8 -> Enum.flat_map(Tuple.to_list(tuple), &references.(references, &1))
  _, _ -> []
end

# Replies go to a process alias, which belongs to the first process that sent it in a message.
resolve_aliases = fn events ->
  owners =
    for {_, from, _, message} <- Enum.reverse(events),
        reference <- references.(references, message),
        into: %{},
        do: {reference, from}

  for {time, from, to, message} <- events, do: {time, from, Map.get(owners, to, to), message}
end

diagram = fn events, options ->
  {events, omitted} = Enum.split(resolve_aliases.(events), max_messages)
  processes = Enum.with_index(Enum.uniq([self() | Enum.flat_map(events, fn {_, from, to, _} -> [from, to] end)]))
  numbers = Map.new(processes)

  participants =
    for {process, number} <- processes do
      name = if process == self(), do: "self()", else: inspect(registered_name.(process) || process)
      "participant p#{number} as #{escape.(name)}"
    end

  arrows =
    for {_, from, to, message} <- events,
        do: "p#{numbers[from]}->>p#{numbers[to]}: #{label.(message, options[:message_label])}"

  note = if omitted == [], do: [], else: ["Note over p0: Only the first #{max_messages} messages are shown"]
  call.(Kino.Mermaid, :new, [Enum.join(["sequenceDiagram"] ++ participants ++ arrows ++ note, "\n")])
end

define.(Kino.Process, :seq_trace, fn targets, function, options ->
  {result, events} = trace.(Enum.map(List.wrap(targets), resolve), function)
  {result, diagram.(events, options)}
end)

define.(Kino.Process, :render_seq_trace, fn targets, function, options ->
  {result, widget} = call.(Kino.Process, :seq_trace, [targets, function, options])
  call.(Kino, :render, [widget])
  result
end)

for name <- [:seq_trace, :render_seq_trace] do
  define.(Kino.Process, name, &call.(Kino.Process, name, [:all, &1, []]))

  define.(Kino.Process, name, fn
    function, options when is_function(function) -> call.(Kino.Process, name, [:all, function, options])
    targets, function -> call.(Kino.Process, name, [targets, function, []])
  end)
end
