# Adds advice to the error message of a cell.
%{module?: module?} = erlang_module

erlang? = fn code ->
  text = String.trim_trailing(code)

  with true <- text =~ ~r/\w:\w+\(|\.\z/,
       {:ok, tokens, _} <- :erl_scan.string(String.to_charlist(text <> "\n.")) do
    {first, rest} = Enum.split_while(tokens, &(elem(&1, 0) != :dot))
    # `System.` is more likely an unfinished Elixir call than an Erlang variable.
    not match?([{:var, _, _}], first) and match?({:ok, _}, :erl_parse.parse_exprs(first ++ Enum.take(rest, 1)))
  else
    _ -> false
  end
end

elixir? = fn code ->
  code =~ ~r/\w\.[a-z_]|\|>|\b(do|fn)\b|%\{|(^|[\s(\[{]):[a-z]/ and
    match?({:ok, _}, Code.string_to_quoted(code, warnings: false, emit_warnings: false))
end

wrong_language = fn
  %{language: :elixir, code: code} ->
    if module?.(code) or erlang?.(code) do
      call =
        with [_, module, name] <- Regex.run(~r/\b([a-z]\w*):(\w+)\(/, code), do: ", or write :#{module}.#{name}(..)"

      "This looks like Erlang. Put it in an Erlang cell#{call}."
    end

  %{language: :erlang, code: code} ->
    cond do
      code =~ ~r/^-(record|define|export|include)/m -> "Attributes need a module. Start the cell with -module(name)."
      elixir?.(code) -> "This looks like Elixir. Put it in an Elixir cell."
      true -> nil
    end
end

missing_packages = fn ->
  with [_ | _] = packages <- Process.get(:beamline_missing_packages) do
    "These packages from Mix.install are not on #{node()}: #{Enum.join(packages, ", ")}. Try --runtime standalone."
  end
end

# Elixir 1.14 reports an unknown variable as a function without arguments.
name_variable = fn message, code ->
  Regex.replace(~r/undefined function ([\w?!]+)\/0 \(.*\)/u, message, fn original, name ->
    if String.contains?(code, [name <> "(", name <> "/0"]), do: original, else: ~s(undefined variable "#{name}")
  end)
end

fn message, job ->
  hint =
    cond do
      message =~ ~r/\(\w*(Syntax|TokenMissing|MismatchedDelimiter)Error\)/ -> wrong_language.(job)
      message =~ ~r/module \S+ is not (available|loaded)|cannot expand struct/ -> missing_packages.()
      true -> nil
    end

  message = if String.valid?(message), do: name_variable.(message, job.code), else: message
  if is_binary(hint), do: "#{String.trim_trailing(message)}\nhint: #{hint}", else: message
end
