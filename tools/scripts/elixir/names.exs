# Resolves aliases and imports for `rewrite.exs`. The compiler cannot import a module that the node does not have.
%{library?: library?} = bridge

inputs = ~w(text textarea password number url select checkbox range color date utc_time utc_datetime)a

exports = %{
  Kino => ~w(render animate listen async_listen nothing configure start_child start_child! terminate_child interrupt!)a,
  Kino.Control => ~w(button form keyboard interval stream tagged_stream subscribe unsubscribe)a,
  Kino.Frame => ~w(new render append clear periodically)a,
  Kino.Input => [:read | inputs],
  Kino.Layout => ~w(grid tabs)a,
  Kino.Process => ~w(app_tree sup_tree seq_trace render_app_tree render_sup_tree render_seq_trace)a,
  Kino.Shorts =>
    ~w(markdown text html mermaid tree image audio video data_table frame grid tabs)a ++
      Enum.map([:audio, :file, :image | inputs], &:"read_#{&1}"),
  VegaLite => ~w(new from_json from_spec to_spec data data_from_url data_from_values datasets_from_values encode
                 encode_field encode_repeat mark transform param config projection layers concat facet repeat resolve)a
}

# Returns the module that the code names, or `nil` if it is only known at run time.
module_of = fn
  {:__aliases__, _, [first | rest]}, scope when is_atom(first) ->
    Module.concat([Keyword.get(scope.env.aliases, Module.concat([first]), first) | rest])

  other, _ ->
    if is_atom(other), do: other
end

put_alias = fn
  scope, {:__aliases__, _, parts}, module -> put_in(scope.env.aliases[Module.concat([List.last(parts)])], module)
  scope, _, _ -> scope
end

add_alias = fn
  {{:., _, [base, :{}]}, _, members}, _options, scope ->
    for {:__aliases__, _, parts} = member <- members, reduce: scope do
      inner -> put_alias.(inner, member, Module.concat([module_of.(base, scope) | parts]))
    end

  target, options, scope ->
    put_alias.(scope, options[:as] || target, module_of.(target, scope))
end

add_import = fn module, options, scope ->
  all = for name <- Map.get(exports, module, []), arity <- 0..4, do: {name, arity}
  chosen = if is_list(options[:only]), do: options[:only], else: all -- List.wrap(options[:except])
  others = Map.reject(scope.imports, &(elem(&1, 1) == module))
  %{scope | imports: Enum.into(chosen, others, &{&1, module})}
end

# A module's own functions take precedence over imported ones.
hide_definitions = fn body, scope ->
  defined =
    for {kind, _, [head | _]} when kind in ~w(def defp defmacro defmacrop defdelegate)a <- Macro.prewalker(body),
        {name, _, _} <- [with({:when, _, [call | _]} <- head, do: call)],
        do: name

  %{scope | imports: Map.reject(scope.imports, fn {{name, _}, _} -> name in defined end)}
end

# Classifies the target of a call. Returns `nil` for a call that is left alone.
callee = fn
  {:., _, [target, name]}, arity, scope when is_atom(name) and name != :{} ->
    case module_of.(target, scope) do
      Mix when name == :install -> {:library, target, name}
      Kernel when name == :dbg and arity <= 2 -> :dbg
      Kino.RPC when name == :eval_string and arity in 2..3 -> :remote_execution
      module when module in [Enum, Stream] -> if scope.has_controls and arity > 0, do: :enumeration
      module -> if library?.(module), do: {:library, target, name}
    end

  :dbg, arity, _ when arity <= 2 ->
    :dbg

  name, arity, scope ->
    if module = is_atom(name) && scope.imports[{name, arity}], do: {:library, module, name}
end

%{
  add_alias: add_alias,
  add_import: add_import,
  callee: callee,
  hide_definitions: hide_definitions,
  module_of: module_of
}
