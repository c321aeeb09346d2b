defmodule Beamline.Layout do
  @moduledoc false
  # The layout of a packed value, as in `crates/service/src/packing`. A layout is only a guess at the
  # values of a type: one that does not fit travels as a plain term.

  @type t ::
          :any
          | :integer
          | :float
          | :binary
          | :boolean
          | {:optional, :integer | :float | :binary}
          | {:atom, atom()}
          | {:list, t()}
          | {:tuple | :union, [t()]}
          | {:map, [{atom(), t()}]}

  @typedoc "A type in a generated module. It can also be `{:struct, module, fields}` or `{:values, type}`."
  @type type :: atom() | tuple()

  @calendar [calendar: {:atom, Calendar.ISO}]
  @date [year: :integer, month: :integer, day: :integer]
  @time [hour: :integer, minute: :integer, second: :integer, microsecond: {:tuple, [:integer, :integer]}]
  @zone [time_zone: :binary, zone_abbr: :binary, utc_offset: :integer, std_offset: :integer]

  @known %{
    Date => @calendar ++ @date,
    Time => @calendar ++ @time,
    NaiveDateTime => @calendar ++ @date ++ @time,
    DateTime => @calendar ++ @date ++ @time ++ @zone,
    Decimal => [sign: :integer, coef: {:union, [:integer, :any]}, exp: :integer],
    MapSet => [],
    Range => [],
    Beamline.Resource => []
  }

  @spec of(type()) :: t()
  def of({:values, _type}), do: :any
  def of({:tuple, types}), do: {:tuple, Enum.map(types, &of/1)}
  def of({:map, fields}), do: {:map, for({key, type} <- Enum.uniq_by(fields, &elem(&1, 0)), do: {key, of(type)})}

  def of({:list, type}) do
    case of(type) do
      layout when layout in [:any, :integer] -> :any
      layout -> {:list, layout}
    end
  end

  def of({:union, types}) do
    case types |> Enum.flat_map(&members(of(&1))) |> Enum.uniq() |> Enum.sort_by(&(&1 == :any)) do
      [scalar, {:atom, nil}] when scalar in [:integer, :float, :binary] -> {:optional, scalar}
      members when length(members) in 1..255 -> {:union, members}
      _members -> :any
    end
  end

  def of({:struct, module, fields}) do
    case Map.get(@known, module, fields) do
      [] -> :any
      fields -> of({:map, [{:__struct__, {:atom, module}} | fields]})
    end
  end

  def of(layout), do: layout

  @doc "Returns whether Rust always sends all fields of this struct."
  @spec known?(module()) :: boolean()
  def known?(module), do: is_map_key(@known, module)

  @doc "Returns whether packing would leave out any keys."
  @spec has_map?(type()) :: boolean()
  def has_map?(type) do
    case of(type) do
      {:map, _fields} -> true
      layout -> Enum.any?(children(layout), &has_map?/1)
    end
  end

  @spec children(type()) :: [type()]
  def children({kind, type}) when kind in [:list, :values], do: [type]
  def children({kind, types}) when kind in [:tuple, :union], do: types
  def children({:map, fields}), do: Keyword.values(fields)
  def children({:struct, _module, fields}), do: Keyword.values(fields)
  def children(_leaf), do: []

  @doc "Returns whether a union's tag is all of its value."
  @spec atoms?([t()]) :: boolean()
  def atoms?(members), do: Enum.all?(members, &match?({:atom, _name}, &1))

  defp members({:union, members}), do: members
  defp members(:boolean), do: [{:atom, true}, {:atom, false}]
  defp members({:optional, scalar}), do: [scalar, {:atom, nil}]
  defp members(layout), do: [layout]
end
