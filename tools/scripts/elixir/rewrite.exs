# Rewrites a cell's code so that calls to Kino, VegaLite and `Mix.install` go through `bridge.exs`.
#
# This file evaluates to a function that takes an expression and its scope, and returns both. Anonymous functions cannot
# refer to themselves, so each step receives `walk`.
%{library?: library?, quote_call: quote_call} = bridge
%{add_alias: add_alias, add_import: add_import, callee: callee} = names
%{hide_definitions: hide_definitions, module_of: module_of} = names

kinos = ~w(Control DataTable Frame HTML Image Input JS JS.Live Layout Markdown Mermaid Text Tree VegaLite)
structs = [VegaLite | Enum.map(kinos, &Module.concat(Kino, &1))]

# Helpers such as `open/1` and `flush/0` would conflict with a module's own functions.
module_prelude =
  if Code.ensure_loaded?(IEx.Helpers), do: [quote(do: import(IEx.Helpers, only: [], warn: false))], else: []

struct_to_map = fn quoted, scope ->
  with {:%, _, [name, {:%{}, meta, fields}]} <- quoted, true <- module_of.(name, scope) in structs do
    {:%{}, meta, if(match?([{:|, _, _}], fields), do: fields, else: [{:__struct__, name} | fields])}
  else
    _ -> quoted
  end
end

# Controls are enumerable in Kino. Implementing the protocol would load a module, so they are converted where used.
enumerable = fn quoted, meta ->
  quote generated: true do
    case Function.identity(unquote(quoted)) do
      %{__struct__: name} = source when name in [Kino.Control, Kino.Input] ->
        unquote(quote_call.(Kino.Control, :stream, [quote(do: source)], meta))

      other ->
        other
    end
  end
end

require_package = fn target, meta, scope ->
  module = module_of.(target, scope)

  if library?.(module) and not Code.ensure_loaded?(module) do
    description = "cannot use #{inspect(module)}: custom kinos need the package kino, and only work in Livebook"
    raise CompileError, file: scope.env.file, line: meta[:line], description: description
  end
end

call = fn walk, {target, meta, arguments}, scope ->
  case callee.(target, length(arguments), scope) do
    {:library, module, name} ->
      quote_call.(module, name, walk.(walk, arguments, scope), meta)

    # IEx replaces `dbg` with a prompt, which nobody could answer.
    :dbg ->
      code = Enum.at(arguments, 0, {:binding, meta, []})
      walk.(walk, Macro.dbg(code, Enum.at(arguments, 1, []), %{scope.env | line: meta[:line] || 1}), scope)

    :remote_execution ->
      arguments = Enum.take(walk.(walk, arguments, scope) ++ [[]], 3)
      quote_call.(Kino.RPC, :eval_string, [{:binding, meta, []} | arguments], meta)

    :enumeration ->
      {target, meta, List.update_at(walk.(walk, arguments, scope), 0, &enumerable.(&1, meta))}

    nil ->
      {walk.(walk, target, scope), meta, walk.(walk, arguments, scope)}
  end
end

# Rewrites an expression that can change the scope of the expressions after it.
statement = fn
  _, {kind, meta, [target | rest]} = quoted, scope when kind in [:alias, :import, :require] ->
    options = Enum.find(rest, [], &Keyword.keyword?/1)
    module = module_of.(target, scope)

    cond do
      kind == :alias -> {quoted, add_alias.(target, options, scope)}
      not library?.(module) -> {quoted, scope}
      kind == :import -> {module, add_import.(module, options, scope)}
      options[:as] -> {{:alias, meta, [target | rest]}, add_alias.(target, options, scope)}
      true -> {module, scope}
    end

  walk, quoted, scope ->
    {walk.(walk, quoted, scope), scope}
end

walk = fn
  _, leaf, _ when not is_tuple(leaf) and not is_list(leaf) ->
    leaf

  walk, list, scope when is_list(list) ->
    for item <- list, do: walk.(walk, item, scope)

  walk, {left, right}, scope ->
    {walk.(walk, left, scope), walk.(walk, right, scope)}

  _, {name, _, context} = variable_or_alias, _ when is_atom(context) or name == :__aliases__ ->
    variable_or_alias

  walk, {:__block__, meta, body}, scope ->
    {:__block__, meta, elem(Enum.map_reduce(body, scope, &statement.(walk, &1, &2)), 0)}

  walk, {:defmodule, meta, [name, [do: body]]}, scope ->
    {body, _} = statement.(walk, body, hide_definitions.(body, scope))
    {:defmodule, meta, [name, [do: {:__block__, [], module_prelude ++ [body]}]]}

  walk, {kind, meta, [target | rest]}, scope when kind in [:use, :defimpl] ->
    require_package.(target, meta, scope)
    {kind, meta, walk.(walk, [target | rest], scope)}

  # `Kino.Frame.t()` is not a call here.
  _, {:@, _, [{kind, _, _}]} = type, scope when kind in ~w(type typep opaque spec callback macrocallback)a ->
    Macro.prewalk(type, &struct_to_map.(&1, scope))

  walk, {:@, meta, [{name, inner, value}]}, scope ->
    {:@, meta, [{name, inner, walk.(walk, value, scope)}]}

  walk, {:%, meta, arguments}, scope ->
    struct_to_map.({:%, meta, walk.(walk, arguments, scope)}, scope)

  walk, {:|>, pipe, [left, {target, meta, arguments}]}, scope ->
    piped = [left | if(is_list(arguments), do: arguments, else: [])]

    if callee.(target, length(piped), scope),
      do: call.(walk, {target, meta, piped}, scope),
      else: {:|>, pipe, [walk.(walk, left, scope), {walk.(walk, target, scope), meta, walk.(walk, arguments, scope)}]}

  walk, {:&, meta, [{:/, _, [{target, _, none}, arity]}]} = capture, scope when none in [nil, []] and arity in 0..20 ->
    arguments = Macro.generate_arguments(arity, :beamline)

    if callee.(target, arity, scope) in [nil, :enumeration],
      do: capture,
      else: {:fn, meta, [{:->, meta, [arguments, call.(walk, {target, meta, arguments}, scope)]}]}

  walk, {:apply, meta, [_, _, _] = arguments}, scope ->
    [module, name, list] = arguments = walk.(walk, arguments, scope)
    if library?.(module_of.(module, scope)), do: quote_call.(module, name, list, meta), else: {:apply, meta, arguments}

  # A failed assertion prints its code, which should stay as it was written.
  walk, {kind, _, _} = assertion, scope when kind in [:assert, :refute] ->
    call.(walk, assertion, %{scope | has_controls: false})

  walk, {:for, meta, clauses}, %{has_controls: true} = scope ->
    convert = &with({:<-, at, [pattern, source]} <- &1, do: {:<-, at, [pattern, enumerable.(source, at)]})
    {:for, meta, Enum.map(walk.(walk, clauses, scope), convert)}

  walk, quoted, scope ->
    call.(walk, quoted, scope)
end

mentions_controls? = fn quoted ->
  parts = for {:__aliases__, _, parts} <- Macro.prewalker(quoted), part <- parts, do: part
  :Kino in parts and (:Control in parts or :Input in parts)
end

fn quoted, scope ->
  scope = %{scope | has_controls: scope.has_controls or mentions_controls?.(quoted)}
  {quoted, %{imports: imports}} = statement.(walk, quoted, scope)
  # The compiler records the aliases itself.
  {quoted, %{scope | imports: imports}}
end
