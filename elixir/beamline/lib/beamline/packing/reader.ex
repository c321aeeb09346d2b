defmodule Beamline.Packing.Reader do
  @moduledoc false
  # Compiles a layout into bit syntax that reads it. Each layout becomes the segments of a pattern and an
  # expression, so a whole struct takes one match.

  alias Beamline.{Layout, StructDefaults}

  # A longer binary would point into its message, and keep all of that in memory.
  @max_heap_binary 64

  @doc "Defines a function that takes the bytes, and the defaults of the structs in them."
  @spec define(atom(), Layout.t()) :: Macro.t()
  def define(name, layout) do
    {segments, value} = read(layout)
    {value, blanks} = Macro.postwalk(value, %{}, &name_blank/2)

    setup =
      for {struct, var} <- blanks,
          do: quote(do: unquote(var) = StructDefaults.blank(unquote(Macro.escape(struct)), structs))

    quote generated: true do
      def unquote(name)(<<unquote_splicing(segments)>>, structs) do
        _unused = structs
        unquote_splicing(setup)
        unquote(value)
      end
    end
  end

  # Each struct's defaults are merged once for the whole reply.
  defp name_blank({:beamline_blank, [], [module, keys]}, blanks) do
    struct = keys |> Map.from_keys(nil) |> Map.put(:__struct__, module)
    blanks = Map.put_new_lazy(blanks, struct, &variable/0)
    {blanks[struct], blanks}
  end

  defp name_blank(code, blanks), do: {code, blanks}

  defp read(layout), do: read(layout, variable())

  defp read({:atom, name}, _var), do: {[], name}
  defp read(:integer, var), do: {[quote(do: unquote(var) :: signed - 64)], var}
  defp read(:float, var), do: {[quote(do: unquote(var) :: float)], var}
  defp read({:bytes, size}, var), do: {[quote(do: unquote(var) :: signed - unquote(8 * size))], var}

  defp read(:any, var),
    do: {sized(var, 16), quote(do: StructDefaults.fill_part(:erlang.binary_to_term(unquote(var)), structs))}

  defp read(:binary, var) do
    long? = quote(do: byte_size(unquote(var)) > unquote(@max_heap_binary))
    {sized(var, 16), quote(do: if(unquote(long?), do: :binary.copy(unquote(var)), else: unquote(var)))}
  end

  defp read(:boolean, var), do: {[var], quote(do: unquote(var) === 1)}

  defp read({:optional, scalar}, flag) do
    {segments, value} = read(scalar)
    {[flag | segments], quote(do: if(unquote(flag) === 1, do: unquote(value)))}
  end

  defp read({:tuple, layouts}, _var) do
    {segments, values} = read_all(layouts)
    {segments, {:{}, [], values}}
  end

  defp read({:map, [{:__struct__, {:atom, module}} | [_ | _] = fields]}, _var) do
    {segments, {:%{}, [], pairs}} = read_map(fields)
    blank = {:beamline_blank, [], [module, Keyword.keys(fields)]}
    {segments, {:%{}, [], [{:|, [], [blank, pairs]}]}}
  end

  defp read({:map, fields}, _var), do: read_map(fields)

  defp read({:list, layout}, var) do
    {sized(var, 32), elements(Layout.usual(layout), layout, var)}
  end

  defp read({:first, compact, size}, _var) do
    {segments, value} = read(compact)
    {[quote(do: unquote(size) :: 40) | segments], value}
  end

  defp read({:union, members}, tag) do
    if Layout.atoms?(members) do
      {[tag], quote(do: elem({unquote_splicing(Keyword.values(members))}, unquote(tag)))}
    else
      bytes = variable()
      clauses = members |> Enum.with_index(&clauses/2) |> Enum.concat()
      {[tag | sized(bytes, 32)], quote(do: case({unquote(tag), unquote(bytes)}, do: unquote(clauses)))}
    end
  end

  defp read(compact, _var), do: read_map(Layout.fields(compact))

  defp elements(nil, layout, var) do
    {segments, value} = read(layout)
    quote(do: for(<<unquote_splicing(segments), _end <- unquote(var)>>, do: unquote(value)))
  end

  defp elements(usual, layout, var) do
    {usual_segments, usual_value} = read(usual)
    {segments, value} = read(layout)

    quote generated: true do
      next = fn
        <<unquote_splicing(usual_segments), _end, rest::binary>>, next -> [unquote(usual_value) | next.(rest, next)]
        <<unquote_splicing(segments), _end, rest::binary>>, next -> [unquote(value) | next.(rest, next)]
        <<>>, _next -> []
      end

      next.(unquote(var), next)
    end
  end

  defp read_map(fields) do
    {keys, layouts} = Enum.unzip(fields)
    {segments, values} = read_all(layouts)
    {segments, {:%{}, [], Enum.zip(keys, values)}}
  end

  defp clauses(layout, tag),
    do: if(usual = Layout.usual(layout), do: clause(usual, tag), else: []) ++ clause(layout, tag)

  defp clause(layout, tag) do
    {segments, value} = read(layout)
    quote(generated: true, do: ({unquote(tag), <<unquote_splicing(segments)>>} -> unquote(value)))
  end

  defp read_all(layouts) do
    {segments, values} = layouts |> Enum.map(&read/1) |> Enum.unzip()
    {Enum.concat(segments), values}
  end

  defp sized(var, bits) do
    size = variable()
    [quote(do: unquote(size) :: unquote(bits)), quote(do: unquote(var) :: binary - size(unquote(size)))]
  end

  defp variable, do: Macro.unique_var(:value, __MODULE__)
end
