defmodule Beamline.PackingTests do
  @moduledoc false
  # Sends random values under random layouts to `Fixture.echo/1`. ExUnit's seed repeats a run.

  import ExUnit.Assertions

  alias Beamline.{Call, Packing}

  @keys [:id, :name, :größe, :"two words", :fourteen_bytes, :fourteen_bytes_, :fourteen_bytes?, :ok, nil]
  @integers [0, 255, 256, -1, 2 ** 31, -(2 ** 31) - 1, 2 ** 58]
  @misfits [1, 1.0, 2 ** 59, 2 ** 63, -(2 ** 63), 2 ** 80, <<1::3>>, ~c"text", [1 | 2], [], {}, %{}, nil, :error]

  def check_random_values do
    forms =
      for {codec, type} <- compile(for _ <- 1..40, do: type(3)), _ <- 1..10 do
        echo(value(type, 0.2), codec)
        echo(value(type, 0), codec)
      end

    # A union's first member can hide a later one.
    assert Enum.count(forms, &(&1 == {:packed, :packed})) > 300
  end

  def check_large_values do
    [{codec, _type}] = compile([{:list, {:map, text: :binary}}])
    rows = fn count, size -> List.duplicate(%{text: :binary.copy("a", size)}, count) end
    assert echo(rows.(2, 65_535), codec) == {:packed, :packed}
    assert echo(rows.(1, 65_536), codec) == {:plain, :plain}
    assert echo(rows.(5000, 100), codec) == {:plain, :packed}
    assert echo(rows.(20_000, 100), codec) == {:plain, :plain}

    for size <- [64, 65] do
      [row | _rows] = Call.call({Fixture, :echo, 1}, [rows.(100, size)], [], codec)
      assert byte_size(row.text) == size
      # OTP 27 counts a binary of up to 64 bytes in bits, so compare with one that shares no memory.
      assert :binary.referenced_byte_size(row.text) == :binary.referenced_byte_size(:binary.copy(row.text))
    end
  end

  defp compile(types) do
    module = :"codecs_#{System.unique_integer([:positive])}"
    {codecs, code} = types |> Enum.with_index(&Packing.compile(module, :"#{&2}", [&1], &1)) |> Enum.unzip()
    assert ExUnit.CaptureIO.capture_io(:stderr, fn -> Module.create(module, code, file: "codecs") end) == ""
    for {codec, type} <- Enum.zip(codecs, types), codec != nil, do: {codec, type}
  end

  # Returns the forms in which the argument and the reply have travelled.
  defp echo(value, {layouts, write, read}) do
    record = fn result, key -> tap(result, &Process.put(key, if(&1 || key == :read, do: :packed))) end

    reply =
      Call.call({Fixture, :echo, 1}, [value], [], {layouts, &record.(write.(&1), :write), &record.(read.(&1), :read)})

    assert reply === value
    # Before OTP 27, `===` takes -0.0 for 0.0.
    assert :erlang.term_to_binary(reply, [:deterministic]) == :erlang.term_to_binary(value, [:deterministic])
    {Process.delete(:write) || :plain, Process.delete(:read) || :plain}
  end

  defp type(0) do
    type =
      Enum.random([:any, :integer, :float, :binary, :boolean, {:atom, Enum.random(@keys)}, {:struct, DateTime, []}])

    Enum.random([type, {:union, [type, {:atom, nil}]}])
  end

  defp type(depth) do
    fields = for key <- Enum.take_random(@keys, Enum.random(0..3)), do: {key, type(depth - 1)}
    types = Keyword.values(fields)
    Enum.random([type(0), {:list, type(depth - 1)}, {:tuple, types}, {:map, fields}, {:union, [type(0) | types]}])
  end

  defp value(type, risk) do
    value = fitting(type, risk)
    if :rand.uniform() < risk, do: spoil(value), else: value
  end

  defp spoil(map) when is_map(map),
    do: Enum.random([Map.put(map, :extra, 1), map |> Map.delete(:id) |> Map.put("id", 1), Map.delete(map, :name)])

  defp spoil([first | _rest]), do: [first | :improper]
  defp spoil(_value), do: Enum.random(@misfits)

  defp fitting(:any, _risk), do: Enum.random([self(), make_ref(), (&Map.new/0) | @misfits])
  defp fitting(:integer, _risk), do: Enum.random(@integers)
  defp fitting(:float, _risk), do: Enum.random([-1.0 * Enum.random([0]), 1.0, 5.0e-324, :rand.normal()])
  defp fitting(:binary, _risk), do: :rand.bytes(Enum.random(0..100))
  defp fitting(:boolean, _risk), do: Enum.random([true, false])
  defp fitting({:atom, name}, _risk), do: name
  defp fitting({:struct, DateTime, []}, _risk), do: DateTime.from_unix!(:rand.uniform(2 ** 50), :microsecond)
  defp fitting({:list, type}, risk), do: for(_ <- 1..Enum.random(0..3)//1, do: value(type, risk))
  defp fitting({:tuple, types}, risk), do: List.to_tuple(for type <- types, do: value(type, risk))
  defp fitting({:map, fields}, risk), do: Map.new(fields, fn {key, type} -> {key, value(type, risk)} end)
  defp fitting({:union, types}, risk), do: value(Enum.random(types), risk)
end
