# Formats values as text and as tables.
max_length = 200_000

shorten = fn text -> if byte_size(text) > max_length, do: String.slice(text, 0, max_length) <> " ...", else: text end

show = fn value, width ->
  syntax = if colours and function_exported?(IO.ANSI, :syntax_colors, 0), do: IO.ANSI.syntax_colors(), else: []
  configured = Application.get_env(:iex, :inspect, []) |> Keyword.merge(Process.get(:beamline_inspect, []))
  shorten.(inspect(value, Keyword.merge([pretty: true, width: width, syntax_colors: syntax], configured)))
end

show_erlang = fn value, width ->
  shorten.(:unicode.characters_to_binary(:io_lib.format("~*tp", [width, value])))
end

label = fn key -> if is_atom(key), do: Atom.to_string(key), else: inspect(key) end

short = fn value ->
  if is_binary(value) and String.valid?(value),
    do: String.slice(value, 0, 200),
    else: String.slice(inspect(value, limit: 20, printable_limit: 200), 0, 200)
end

fields = fn
  %{} = row when not is_map_key(row, :__struct__) -> Map.to_list(row) |> Enum.sort()
  [{_, _} | _] = row -> if Keyword.keyword?(row), do: row, else: []
  _ -> []
end

# Converts a list of maps or keyword lists with similar keys into column names, the first rows and the row count.
table = fn value, max_rows ->
  with true <- max_rows > 0 and is_list(value) and value != [],
       true <- List.improper?(value) == false,
       rows = value |> Enum.take(max_rows) |> Enum.map(fields),
       false <- Enum.any?(rows, &(&1 == [])),
       keys = rows |> Enum.flat_map(fn row -> Enum.map(row, &elem(&1, 0)) end) |> Enum.uniq(),
       true <- length(keys) <= 50 and Enum.all?(rows, &(2 * length(&1) >= length(keys))) do
    cells =
      for row <- rows do
        for key <- keys do
          case List.keyfind(row, key, 0) do
            {_, value} -> short.(value)
            nil -> ""
          end
        end
      end

    {Enum.map(keys, label), cells, length(value)}
  else
    _ -> nil
  end
end

%{shorten: shorten, show: show, show_erlang: show_erlang, short: short, table: table}
