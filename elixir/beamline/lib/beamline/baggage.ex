defmodule Beamline.Baggage do
  @moduledoc false
  # The parts of an Ecto row that a stored message only has if Rust may read them: `__meta__`, associations, and virtual
  # and redacted fields. All other fields stay, because the host may be newer than the generated module.

  @doc "Returns the keys of a row's baggage. A row is still known by its `__meta__` after `Map.from_struct/1`."
  @spec keys(term()) :: [atom()]
  def keys(%{__meta__: %{__struct__: Ecto.Schema.Metadata, schema: schema}}), do: [:__meta__ | schema_keys(schema)]
  def keys(%{__struct__: module}), do: schema_keys(module)
  def keys(_other), do: []

  @doc "Drops the baggage of all rows in a value that the generated type does not read."
  @spec drop(term()) :: term()
  def drop([head | tail]), do: [drop(head) | drop(tail)]
  def drop(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> drop() |> List.to_tuple()
  def drop(%{__struct__: MapSet, map: %{} = map} = set), do: replace_elements(set, drop(Map.keys(map)))
  def drop(%{} = map), do: :maps.map(fn _key, value -> drop(value) end, Map.drop(map, keys(map)))
  def drop(leaf), do: leaf

  @doc "Puts rows back into their set. If two only differed in their baggage, it returns the list, so that none is lost."
  @spec replace_elements(map(), list()) :: map() | list()
  def replace_elements(set, elements) do
    map = Map.from_keys(elements, [])
    if map_size(map) == length(elements), do: %{set | map: map}, else: elements
  end

  defp schema_keys(module) do
    if is_atom(module) and Code.ensure_loaded?(module) and function_exported?(module, :__schema__, 1),
      do: Enum.flat_map([:associations, :virtual_fields, :redact_fields], &reflect(module, &1)),
      else: []
  end

  # An older Ecto lacks some of these, and other libraries have a function of the same name.
  defp reflect(module, question) do
    List.wrap(module.__schema__(question))
  rescue
    FunctionClauseError -> []
  end
end
