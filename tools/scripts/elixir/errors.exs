# Formats errors, and finds the line that caused them.
%{shorten: shorten} = format

prune = fn stack ->
  internal = [:elixir, :elixir_eval, :elixir_expand, :erl_eval, :elixir_compiler, :elixir_locals, Code]
  Enum.take_while(stack, fn entry -> elem(entry, 0) not in internal end)
end

# The node may lack the module of a notebook's exception, and `Exception.blame/3` would replace its message.
from_notebook? = fn
  %{__exception__: true, __struct__: module, message: message} when is_binary(message) ->
    module == UndefinedFunctionError or not Code.ensure_loaded?(module)

  _ ->
    false
end

describe = fn kind, reason, stack ->
  if from_notebook?.(reason) do
    shorten.("** (#{inspect(reason.__struct__)}) #{reason.message}")
  else
    # Add "did you mean" suggestions and the attempted clauses.
    {blamed, pruned} = Exception.blame(kind, reason, prune.(stack))
    shorten.(Exception.format(kind, blamed, pruned))
  end
end

# The compiler makes some file names absolute.
same_file? = fn path, file -> path != nil and Path.basename(path) == Path.basename(file) end

# Records the running expression, where it starts, and which lines of evaluated code can belong to it.
enter = fn line, lines, quoted -> Process.put(:beamline_position, {line, lines, quoted}) end

can_raise? = fn
  {:=, _, [{_variable, _, nil}, _]}, _ -> false
  {:=, _, [_, _]}, {:badmatch, _} -> true
  {:case, _, [_ | _]}, {:case_clause, _} -> true
  _, _ -> false
end

# Elixir 1.14 has no location for a failed match in evaluated code. It is still known if only one match can fail.
only_match_line = fn quoted, reason, stack ->
  case {prune.(stack), Enum.filter(Macro.prewalker(quoted), &can_raise?.(&1, reason))} do
    {[], [{_, meta, _}]} -> meta[:line]
    _ -> nil
  end
end

# Returns the failing line: the innermost location in the file, or else the start of the running expression.
line_of = fn reason, stack, file ->
  {start, lines, quoted} = Process.get(:beamline_position, {nil, [], nil})

  raised =
    for %{__exception__: true, file: path, line: line} when is_binary(path) <- [reason], do: [file: path, line: line]

  frames = for {_, function, _, place} <- stack, function != :__FILE__ or place[:line] in lines, do: place
  erlang = for {^reason, path, line} <- [Process.delete(:beamline_raised)], do: [file: path, line: line]

  Enum.find_value(raised ++ frames ++ erlang, only_match_line.(quoted, reason, stack) || start, fn place ->
    same_file?.(place[:file], file) and place[:line] != 0 and place[:line]
  end)
end

diagnostic_line = fn diagnostics, file ->
  Enum.find_value(diagnostics, fn %{severity: severity, file: path, position: position} ->
    line = with {line, _column} <- position, do: line
    severity == :error and same_file?.(path, file) and line != 0 and line
  end)
end

%{describe: describe, enter: enter, line_of: line_of, diagnostic_line: diagnostic_line}
