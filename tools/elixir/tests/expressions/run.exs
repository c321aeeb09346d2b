# Each input line has three Base64 columns: an expression, our formatter's output for it, and whether to evaluate it.
# Each output line has three Base64 columns: the outcome of Code.string_to_quoted/1, whether the formatted source parses
# to the same expression, and the result of evaluation as IEx would print it.
strip = fn quoted ->
  Macro.prewalk(quoted, fn
    {:__block__, _, [one]} -> Macro.prewalk(one, fn {:__block__, _, [inner]} -> inner; other -> other end)
    other -> other
  end)
  |> Macro.prewalk(fn
    {name, _, arguments} -> {name, [], arguments}
    other -> other
  end)
end

read = fn text ->
  try do
    case Code.string_to_quoted(text) do
      {:ok, quoted} -> {"ok", strip.(quoted)}
      {:error, {_, _, ""}} -> {"incomplete", nil}
      {:error, _} -> {"wrong", nil}
    end
  rescue
    _ -> {"wrong", nil}
  end
end

# Integer.is_even/1 and Integer.is_odd/1 are macros.
env = Code.env_for_eval(file: "iex")
env = %{env | requires: [Integer | env.requires]}

run = fn text ->
  try do
    {value, _} = Code.eval_string(text, [], env)
    "= " <> inspect(value)
  catch
    kind, reason ->
      {reason, stack} = Exception.blame(kind, reason, __STACKTRACE__)
      Exception.format_banner(kind, reason, stack)
  end
end

{:ok, quiet} = StringIO.open("")

for line <- IO.read(:stdio, :eof) |> String.split("\n", trim: true) do
  [source, formatted, evaluate] = line |> String.split("\t") |> Enum.map(&Base.decode64!/1)
  {outcome, quoted} = read.(source)
  same = if formatted == "", do: "", else: to_string(read.(formatted) == {outcome, quoted})

  result =
    if evaluate == "yes" do
      device = Process.group_leader()
      Process.group_leader(self(), quiet)
      result = run.(source)
      Process.group_leader(self(), device)
      result
    else
      ""
    end

  IO.puts(Enum.map_join([outcome, same, result], "\t", &Base.encode64/1))
end
