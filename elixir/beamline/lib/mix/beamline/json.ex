defmodule Mix.Beamline.Json do
  @moduledoc false
  # Reads the JSON that Cargo prints, because Elixir 1.14 has no parser. It trusts its input, and leaves numbers as text.

  @spec decode!(String.t()) :: term()
  def decode!(text) do
    tokens = Regex.scan(~r/"(?:[^"\\]++|\\.)*+"|[\[\]{}]|[\w.+-]+/, text)
    {value, []} = value(Enum.concat(tokens))
    value
  end

  defp value(["[" | rest]), do: items(rest, [])

  defp value(["{" | rest]) do
    {items, rest} = items(rest, [])
    {items |> Enum.chunk_every(2) |> Map.new(&List.to_tuple/1), rest}
  end

  defp value([<<?", text::binary>> | rest]),
    do: {Macro.unescape_string(binary_part(text, 0, byte_size(text) - 1)), rest}

  defp value([word | rest]), do: {Map.get(%{"null" => nil, "true" => true, "false" => false}, word, word), rest}

  defp items([close | rest], items) when close in ["]", "}"], do: {Enum.reverse(items), rest}

  defp items(tokens, items) do
    {item, rest} = value(tokens)
    items(rest, [item | items])
  end
end
