# Draws supervision trees for `Kino.Process`, as Mermaid flowcharts.
%{call: call, define_with_options: define_with_options} = bridge

max_processes = 150
max_label_length = 60
timeout_ms = 5000

escape = fn text ->
  text |> String.slice(0, max_label_length) |> String.replace(~w(# " ; < > &) ++ ["\n"], fn <<code>> -> "##{code};" end)
end

registered_name = fn pid ->
  case is_pid(pid) and :rpc.call(node(pid), :erlang, :process_info, [pid, :registered_name], timeout_ms) do
    {:registered_name, name} -> name
    _ -> nil
  end
end

# Any other process could crash on the request for its children.
supervisor? = fn pid ->
  is_pid(pid) and match?({:supervisor, _, _}, :rpc.call(node(pid), :proc_lib, :initial_call, [pid], timeout_ms))
end

children_of = fn pid ->
  try do
    if supervisor?.(pid), do: Enum.reverse(GenServer.call(pid, :which_children, timeout_ms)), else: []
  catch
    # The supervisor has exited or is busy.
    :exit, _ -> []
  end
end

box = fn {id, pid, type, _modules} ->
  name = registered_name.(pid) || id
  state = if is_pid(pid), do: inspect(pid), else: "not running"
  label = Enum.map_join(if(name == :undefined, do: [state], else: [inspect(name), state]), "<br/>", escape)
  if type == :supervisor, do: ~s/["#{label}"]/, else: ~s/(["#{label}"])/
end

# Walks breadth first, so that a truncated tree keeps its upper levels. The queue holds each child with its edge.
lines = fn
  _, [], _ ->
    []

  _, queue, ^max_processes ->
    [~s/more["#{length(queue)} more processes and their children are not shown"]/]

  lines, [{edge, {_, pid, _, _} = child} | queue], number ->
    below = Enum.zip(Stream.cycle(["p#{number} --> "]), children_of.(pid))
    ["#{edge}p#{number}#{box.(child)}" | lines.(lines, queue ++ below, number + 1)]
end

draw = fn edge, root, options ->
  header = if options[:direction] == :left_right, do: "graph LR", else: "graph TD"

  call.(Kino.Mermaid, :new, [
    Enum.join([header | lines.(lines, [{edge, {:undefined, root, :supervisor, []}}], 0)], "\n")
  ])
end

define_with_options.(Kino.Process, :sup_tree, fn supervisor, options ->
  pid = with {name, node} <- GenServer.whereis(supervisor), do: :erpc.call(node, :erlang, :whereis, [name], timeout_ms)
  supervisor?.(pid) or raise ArgumentError, "cannot draw #{inspect(supervisor)}: it is not a running supervisor"
  draw.("", pid, options)
end)

define_with_options.(Kino.Process, :app_tree, fn application, options ->
  {name, node} = with name when is_atom(name) <- application, do: {name, node()}

  with master when is_pid(master) <- :erpc.call(node, :application_controller, :get_master, [name], timeout_ms),
       {root, _module} <- :erpc.call(node, :application_master, :get_child, [master], timeout_ms) do
    draw.(~s/application["#{escape.(inspect(name))}"] --> /, root, options)
  else
    _ -> call.(Kino.Text, :new, ["The application #{inspect(name)} has no running processes on #{node}."])
  end
end)

for {name, tree} <- [render_sup_tree: :sup_tree, render_app_tree: :app_tree] do
  define_with_options.(Kino.Process, name, fn root, options ->
    call.(Kino, :render, [call.(Kino.Process, tree, [root, options])])
    :"do not show this result in output"
  end)
end

%{escape: escape, registered_name: registered_name}
