# Evaluates Elixir code. Returns the value, the variables that changed and the new scope.
%{enter: enter} = errors
%{install: install_history, rewrite: rewrite_history} = history
rewrite = if notebook, do: notebook.rewrite, else: fn quoted, scope -> {quoted, scope} end

# Returns the names of the variables that the code can read, or `:all`. A macro can read variables that the code does
# not mention.
needed_variables = fn quoted, env ->
  names = for {name, _, _} when is_atom(name) <- Macro.prewalker(quoted), uniq: true, do: name
  remote_names = for {:., _, [_, name]} <- Macro.prewalker(quoted), do: name

  macros =
    for module <- env.requires -- [Application, IEx.Helpers, Kernel, Kernel.Typespec, Logger],
        function_exported?(module, :__info__, 1),
        {name, _} <- module.__info__(:macros),
        do: name

  opaque = [:binding, :dbg, :eval_string, :__ENV__, :import, :require, :use | macros]
  if MapSet.disjoint?(MapSet.new(names ++ remote_names), MapSet.new(opaque)), do: names, else: :all
end

expressions = fn
  {:__block__, _, [_ | _] = all} -> all
  one -> [one]
end

line_range = fn quoted, default ->
  lines = for {_, meta, _} <- Macro.prewalker(quoted), line = meta[:line], do: line
  Enum.min_max(lines, fn -> {default, default} end)
end

fn %{code: code, file: file, line: line}, scope, fetch ->
  install_history.(scope.values)
  quoted = Code.string_to_quoted!(code, file: file, line: line)
  quoted = if recalls, do: rewrite_history.(quoted, code), else: quoted
  old = fetch.(needed_variables.(quoted, scope.env))
  # A function from an earlier evaluation reports its own line numbers under this file's name.
  has_foreign_lines = Enum.any?(Map.values(old), &is_function/1)

  # Evaluate one expression at a time, so that the line is known even if stack traces omit evaluated code.
  {value, binding, scope} =
    for expression <- expressions.(quoted), reduce: {nil, Map.to_list(old), put_in(scope.env.file, file)} do
      {_, binding, scope} ->
        {first, last} = line_range.(expression, line)
        enter.(first, if(has_foreign_lines, do: first, else: line)..last//1, expression)
        {expression, scope} = rewrite.(expression, scope)
        {value, binding, env} = Code.eval_quoted_with_env(expression, binding, scope.env)
        {value, binding, %{scope | env: env}}
    end

  changed = Enum.reject(binding, fn {name, value} -> match?(%{^name => ^value}, old) end)
  {value, Map.new(changed), scope}
end
