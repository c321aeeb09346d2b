defmodule Beamline.Packing.Forms do
  @moduledoc false
  # Packs maps that differ from their type: a key is missing, or a value is another term, such as an atom for a string.
  #
  # Each call has its own layouts, so this needs nothing new from a peer. A map's layout becomes the union of the *forms*
  # that it has in this call. A form is a number with two bits for each field. The forms are kept in the process
  # dictionary while the compiled writer runs, because passing them along would cost a tuple for each value.

  import Bitwise

  alias Beamline.Layout

  # With more forms of one map, the layouts cost more than they save.
  @max_forms 8
  # The time to compile a writer grows with the square of its fields.
  @max_fields 64
  @states [:usual, :term, :missing]

  @typedoc "A layout in which a map can be `{:forms, place, fields}`."
  @type template :: atom() | tuple()

  @spec template(Layout.t(), [non_neg_integer()]) :: template()
  def template(layout, place \\ [])
  def template({:list, layout}, place), do: {:list, template(layout, place)}
  def template({:tuple, layouts}, place), do: {:tuple, templates(layouts, place)}

  def template({:map, fields}, place) when length(fields) <= @max_fields,
    do: {:forms, place, Enum.zip(Keyword.keys(fields), templates(Keyword.values(fields), place))}

  # A map would take the values that are meant for `:any`, and trim them.
  def template({:union, members}, place),
    do: {:union, if(:any in members, do: members, else: templates(members, place))}

  def template(layout, _place), do: layout

  defp templates(layouts, place), do: Enum.with_index(layouts, &template(&1, [&2 | place]))

  @doc "Returns what the state of a field adds to its map's form."
  @spec bits(:usual | :term | :missing, non_neg_integer()) :: non_neg_integer()
  def bits(state, index), do: Enum.find_index(@states, &(&1 == state)) <<< (2 * index)

  @doc "Runs a writer. Returns its bytes, their layout, and whether a map has lost keys."
  @spec collect(template(), boolean(), (() -> term())) :: {binary(), Layout.t(), boolean()} | nil
  def collect(template, may_trim?, write) do
    Process.put(__MODULE__, {may_trim?, []})
    bytes = write.()
    {_may_trim?, seen} = Process.delete(__MODULE__)
    if is_binary(bytes), do: {bytes, layout(template, seen), Enum.any?(seen, & &1.trimmed?)}
  end

  @doc "Returns a form's index in its union, for the compiled code. It matches no clause if the map cannot be packed."
  @spec index([non_neg_integer()], non_neg_integer(), boolean()) :: byte()
  def index(place, form, trimmed?) do
    {may_trim?, seen} = :erlang.get(__MODULE__)

    with nil <- find(seen, place, form, trimmed?) do
      index = Enum.count(seen, &(&1.place == place))
      add(%{place: place, form: form, trimmed?: trimmed?, index: index}, may_trim?, seen)
    end
  end

  defp find([%{form: form, place: place, trimmed?: trimmed?, index: index} | _], place, form, trimmed?), do: index
  defp find([_other | seen], place, form, trimmed?), do: find(seen, place, form, trimmed?)
  defp find([], _place, _form, _trimmed?), do: nil

  defp add(entry, may_trim?, seen) when entry.index < @max_forms and (may_trim? or not entry.trimmed?) do
    Process.put(__MODULE__, {may_trim?, seen ++ [entry]})
    entry.index
  end

  defp layout({:forms, place, fields}, seen),
    do: {:union, for(%{place: ^place, form: form} <- seen, do: {:map, fields(fields, form, seen)})}

  defp layout({:list, template}, seen), do: {:list, layout(template, seen)}
  defp layout({kind, templates}, seen) when kind in [:tuple, :union], do: {kind, Enum.map(templates, &layout(&1, seen))}
  defp layout(layout, _seen), do: layout

  defp fields([], _form, _seen), do: []

  defp fields([{key, template} | rest], form, seen) do
    others = fields(rest, form >>> 2, seen)

    case elem({unquote_splicing(@states)}, form &&& 3) do
      :usual -> [{key, layout(template, seen)} | others]
      :term -> [{key, :any} | others]
      :missing -> others
    end
  end
end
