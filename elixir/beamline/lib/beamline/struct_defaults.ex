defmodule Beamline.StructDefaults do
  @moduledoc false
  # Adds the fields that Rust does not know, such as Ecto's `__meta__`, to the structs in a reply. The
  # defaults are read at run time, so a schema can call the generated module and need not exist at all.

  alias Beamline.Layout

  @typedoc """
  The structs that a type names. Each has the keys under which there can be further ones, the empty values of the
  fields that Rust may leave out, and the values of those that it is known to leave out.
  """
  @type plan :: [{module(), [atom()] | :all, [{atom(), nil | [] | %{}}], keyword()}]

  @typedoc "A field that Rust can leave out, and what the generator knows about its value then."
  @type skipped :: {module() | nil, atom(), {:value, term()} | :not_empty | :unknown}

  @typedoc "The current defaults of a plan's structs, each with its keys."
  @type t :: %{module() => {map(), [atom()] | :all}}

  @spec plan(Layout.type()) :: plan()
  def plan(type) do
    skipped = skipped(type)

    for {module, versions} <- Enum.group_by(structs(type), &elem(&1, 0), &elem(&1, 1)) do
      keys = for fields <- versions, {key, type} <- fields, nests?(type), uniq: true, do: key
      empty = for fields <- versions, {key, type} <- fields, value <- empty(type), uniq: true, do: {key, value}
      not_empty = for {^module, key, :not_empty} <- skipped, do: key
      known = for {^module, key, {:value, value}} <- skipped, do: {key, value}
      {module, if([] in versions, do: :all, else: keys), Keyword.drop(empty, not_empty), known}
    end
  end

  @spec fill(term(), plan()) :: term()
  def fill(value, []), do: value
  def fill(value, plan), do: walk(value, load(plan))

  @spec load(plan()) :: t()
  def load(plan) do
    Map.new(plan, fn {module, keys, empty, known} ->
      {module, {module |> defaults() |> clear(empty) |> replace(known), keys}}
    end)
  end

  @doc "Fills a part of a packed reply that has travelled as a term."
  @spec fill_part(term(), t()) :: term()
  def fill_part(value, structs) when structs == %{}, do: value
  def fill_part(value, structs), do: walk(value, structs)

  @doc "Adds the defaults to a struct with Rust's keys. A packed reply updates that, which is quicker than a merge."
  @spec blank(struct(), t()) :: struct()
  def blank(%{__struct__: module} = struct, structs) do
    case structs do
      %{^module => {defaults, _keys}} -> Map.merge(defaults, struct)
      _other -> struct
    end
  end

  # Serde's `skip_serializing_if` leaves out `None` and empty collections. The struct's default must not replace those.
  defp clear(defaults, empty) do
    Map.merge(defaults, for({key, value} <- empty, Map.get(defaults, key) != nil, into: %{}, do: {key, value}))
  end

  defp replace(defaults, []), do: defaults
  defp replace(defaults, [{key, value} | known]), do: defaults |> Map.replace(key, value) |> replace(known)

  defp skipped({:skipping, skipped, _type}), do: skipped
  defp skipped(type), do: Enum.flat_map(Layout.children(type), &skipped/1)

  defp empty({:union, types}), do: if({:atom, nil} in types, do: [nil], else: [])
  defp empty({:list, _type}), do: [[]]
  defp empty({:values, _type}), do: [%{}]
  defp empty(_type), do: []

  defp structs({:struct, module, fields}) do
    if Layout.known?(module), do: [], else: [{module, fields} | structs({:map, fields})]
  end

  defp structs(type), do: Enum.flat_map(Layout.children(type), &structs/1)

  # The recursive part of a type is `:any`.
  defp nests?(:any), do: true
  defp nests?({:struct, module, _fields}), do: not Layout.known?(module)
  defp nests?(type), do: Enum.any?(Layout.children(type), &nests?/1)

  defp defaults(module) do
    if function_exported?(module, :__struct__, 0) or load_module(module), do: module.__struct__(), else: %{}
  end

  # Searching for a missing module on every call would hold up the code server.
  defp load_module(module) do
    cond do
      :persistent_term.get({__MODULE__, module}, nil) == :missing ->
        false

      Code.ensure_loaded?(module) ->
        function_exported?(module, :__struct__, 0)

      true ->
        :persistent_term.put({__MODULE__, module}, :missing)
        false
    end
  end

  defp walk([head | tail], structs), do: [walk(head, structs) | walk(tail, structs)]
  defp walk(tuple, structs) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> walk(structs) |> List.to_tuple()

  defp walk(%{__struct__: module} = struct, structs) do
    case structs do
      %{^module => {defaults, keys}} -> Map.merge(defaults, walk_fields(struct, keys, structs))
      _other -> struct
    end
  end

  defp walk(map, structs) when is_map(map), do: walk_fields(map, :all, structs)
  defp walk(leaf, _structs), do: leaf

  defp walk_fields(map, :all, structs), do: :maps.map(fn _key, value -> walk(value, structs) end, map)
  defp walk_fields(map, [], _structs), do: map

  defp walk_fields(map, [key | keys], structs),
    do: map |> Map.replace_lazy(key, &walk(&1, structs)) |> walk_fields(keys, structs)
end
