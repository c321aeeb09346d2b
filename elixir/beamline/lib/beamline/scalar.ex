defmodule Beamline.Scalar do
  @moduledoc false
  # The terms that Rust reads as numbers, texts and other values without parts. See `Beamline.Rule`.

  @bits [8, 16, 32, 64, 128]
  @unsigned Map.new(@bits, &{:"u#{&1}", {0, 2 ** &1 - 1}})
  @ranges Enum.into(@bits, @unsigned, &{:"i#{&1}", {-(2 ** (&1 - 1)), 2 ** (&1 - 1) - 1}})

  # From these on, a 32-bit float would be infinite or zero.
  @f32_overflow 3.4028235677973366e38
  @f32_underflow 7.006492321624085e-46

  # The limits of `rust_decimal`.
  @decimal_places 28
  @decimal_overflow 2 ** 96

  @names %{
    unit: "nil",
    present: "a value",
    integer: "an integer",
    f32: "a number that fits a 32-bit float",
    f64: "a number",
    char: "a character",
    text: "a UTF-8 string",
    bytes: "a binary",
    atom: "an atom",
    uuid: "a UUID",
    decimal: "a finite decimal",
    exact_decimal: "a finite decimal of up to 28 digits (see Decimal.round/2)"
  }

  @doc "Returns whether Rust may read this value. A rule from a later generator accepts anything."
  @spec fits?(Beamline.Rule.t(), term()) :: boolean()
  def fits?(rule, value) when is_map_key(@ranges, rule) do
    {first, last} = @ranges[rule]
    is_integer(value) and value >= first and value <= last
  end

  def fits?({:non_zero, rule}, value), do: value !== 0 and fits?(rule, value)
  def fits?(:integer, value), do: is_integer(value)
  def fits?(:f64, value), do: is_number(value)

  def fits?(:f32, value) when is_number(value) and value != 0,
    do: abs(value) > @f32_underflow and abs(value) < @f32_overflow

  def fits?(:f32, value), do: is_number(value)
  def fits?(:boolean, value), do: is_boolean(value)
  def fits?(:unit, value), do: value in [nil, :undefined, :ok, [], {}]
  def fits?(:present, value), do: value != nil
  def fits?(:atom, value), do: is_atom(value)
  def fits?(:pid, value), do: is_pid(value)
  def fits?(:reference, value), do: is_reference(value)
  def fits?(:char, value), do: match?(<<_::utf8>>, value) or value in 0..0xD7FF or value in 0xE000..0x10FFFF
  def fits?(:text, value), do: text(value) != nil
  def fits?(:chardata, value), do: flatten(value, &fits?(:char, &1)) != nil
  def fits?(:bytes, value), do: byte_count(value) != nil
  def fits?(:uuid, value), do: byte_count(value) == 16 or (is_binary(value) and uuid?(String.downcase(value, :ascii)))
  def fits?(:decimal, %{__struct__: Decimal, coef: coefficient}), do: is_integer(coefficient)
  def fits?(:decimal, value) when is_map(value), do: not is_struct(value) or is_struct(value, Decimal)
  def fits?(:decimal, value), do: is_number(value) or (text(value) || "") =~ ~r/\A[-+._]*\d[-+._\deE]*\z/
  def fits?(:exact_decimal, value), do: fits?(:decimal, value) and exact?(value)
  def fits?(_later, _value), do: true

  @doc "Returns whether Rust would print an id in just this way. It has no entity for another form, such as `007`."
  @spec id?(Beamline.Rule.t(), String.t()) :: boolean()
  def id?(:uuid, id), do: uuid?(id)
  def id?({:non_zero, rule}, id), do: id != "0" and id?(rule, id)

  def id?(rule, id) when is_map_key(@ranges, rule),
    do: id =~ ~r/\A(0|-?[1-9]\d{0,38})\z/ and fits?(rule, String.to_integer(id))

  def id?(_other, _id), do: true

  @spec describe(Beamline.Rule.t()) :: String.t()
  def describe({:non_zero, rule}), do: describe(rule) <> " other than 0"

  def describe(rule) do
    case @ranges do
      %{^rule => {first, last}} -> "an integer from #{first} to #{last}"
      _other -> Map.get(@names, rule, "a #{rule}")
    end
  end

  defp exact?(%{coef: coefficient, exp: exponent}) when is_integer(coefficient) and is_integer(exponent),
    do: exact?(coefficient, exponent)

  defp exact?(%{} = map), do: map != %{}
  defp exact?(number) when is_number(number), do: exact?(to_string(number))

  defp exact?(value) do
    pattern = ~r/\A[-+]?(\d*)\.?(\d*)(?:e([-+]?\d+))?\z/i

    case Regex.run(pattern, String.replace(text(value), "_", ""), capture: [1, 2, 3]) do
      [whole, fraction, exponent] -> exact?(integer(whole <> fraction), integer(exponent) - byte_size(fraction))
      nil -> false
    end
  end

  defp exact?(0, _exponent), do: true
  defp exact?(digits, exponent) when rem(digits, 10) == 0, do: exact?(div(digits, 10), exponent + 1)

  defp exact?(digits, exponent),
    do: abs(exponent) <= @decimal_places and digits * 10 ** max(exponent, 0) < @decimal_overflow

  defp integer(""), do: 0
  defp integer(text), do: String.to_integer(text)

  defp uuid?(text), do: text =~ ~r/\A[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\z/

  defp text(value) when value in [nil, :undefined, :null, true, false], do: nil
  defp text(atom) when is_atom(atom), do: Atom.to_string(atom)

  defp text(value) do
    text = flatten(value, &printable?/1)
    if text && String.valid?(text), do: text
  end

  defp printable?(code), do: code in 8..13 or code == 27 or code in 32..126 or (code >= 160 and fits?(:char, code))

  defp flatten(chardata, allowed?, text \\ "")
  defp flatten(_rest, _allowed?, nil), do: nil
  defp flatten([], _allowed?, text), do: text
  defp flatten(binary, _allowed?, text) when is_binary(binary), do: text <> binary

  defp flatten([code | rest], allowed?, text) when is_integer(code),
    do: if(allowed?.(code), do: flatten(rest, allowed?, <<text::binary, code::utf8>>))

  defp flatten([first | rest], allowed?, text), do: flatten(rest, allowed?, flatten(first, allowed?, text))
  defp flatten(_other, _allowed?, _text), do: nil

  defp byte_count(value) do
    if is_binary(value) or is_list(value), do: IO.iodata_length(value)
  rescue
    ArgumentError -> nil
  end
end
