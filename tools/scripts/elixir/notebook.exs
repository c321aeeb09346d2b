# The hooks that turn a shell session into a notebook session.
%{define_with_options: define_with_options, request: request, set_last_leader: set_last_leader} = bridge
%{stop_cell: stop_cell} = children
%{compile: compile, module?: module?} = erlang_module
%{widget?: widget?} = kino_data

define_with_options.(Mix, :install, mix_install)

# Maps each context to the group leader of its last evaluation.
leaders = :ets.new(:beamline_cells, [:public])

stop_children = fn context -> for {_, leader} <- :ets.take(leaders, context), do: stop_cell.(leader) end

render = fn widget ->
  request.(Kino, :render, [widget])
  :"do not show this result in output"
end

around = fn job, scope, evaluate ->
  stop_children.(job.context)
  :ets.insert(leaders, {job.context, job.leader})
  set_last_leader.(job.leader)
  is_module = job.language == :erlang and module?.(job.code)
  {value, changed, scope} = if is_module, do: {compile.(job), %{}, scope}, else: evaluate.()
  {if(widget?.(value), do: render.(value), else: value), changed, scope}
end

# Children can be slow to stop, and the session must keep responding.
forget = fn contexts ->
  spawn(fn ->
    try do
      Enum.each(contexts, stop_children)
    rescue
      # The session has ended, which stops all children.
      ArgumentError -> :ok
    end
  end)
end

# Rerunning a cell redefines its modules. Replacing one of the node's own modules still gets a warning.
noise? = &(&1 =~ "redefining module" and &1 =~ "defined in memory")

%{around: around, explain: hints, forget: forget, noise?: noise?, rewrite: rewrite}
