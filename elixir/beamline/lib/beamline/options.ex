defmodule Beamline.Options do
  @moduledoc false
  # Checks the values of options where they are given, instead of where they are first used.

  @timeouts [:timeout, :start_timeout, :cancel_timeout]

  @doc """
  Works like `Keyword.validate!/2`, and also raises for an invalid value. That function's error would show all options,
  with the secrets in `:env`.
  """
  @spec validate!(keyword(), [atom() | {atom(), term()}]) :: keyword()
  def validate!(options, allowed) do
    Keyword.keyword?(options) || raise ArgumentError, "the options must be a keyword list"

    case Keyword.validate(options, allowed) do
      {:ok, options} ->
        Enum.each(options, &check!/1)
        options

      {:error, keys} ->
        names = for entry <- allowed, do: with({name, _default} <- entry, do: name)
        problem = if Enum.all?(keys, &(&1 in names)), do: "duplicate", else: "unknown"
        raise ArgumentError, "#{problem} keys #{inspect(keys)}, the allowed keys are: #{inspect(names)}"
    end
  end

  @doc "Raises if the value of one option is invalid."
  @spec check!({atom(), term()}) :: :ok
  def check!({:env, env}) do
    # The values can be secrets.
    if Enumerable.impl_for(env) && Enum.all?(env, &variable?/1),
      do: :ok,
      else: raise(ArgumentError, ~s(:env must have pairs of strings, as in [{"RUST_LOG", "info"}]))
  end

  # As text, `["1", "23"]` and `["12", "3"]` would be one key.
  def check!({:idempotency_key, key}) do
    if key?(key),
      do: :ok,
      else:
        raise(
          ArgumentError,
          "cannot use #{inspect(key)} as :idempotency_key; pass a string, a number or an atom, " <>
            ~s[and put a separator between the parts of a key, as in "order-1/line-23"]
        )
  end

  def check!({name, value}) do
    case expected(name, value) do
      nil -> :ok
      text -> raise ArgumentError, "#{inspect(name)} must be #{text}, not #{inspect(value)}"
    end
  end

  defp expected(:shutdown, value) when value != :brutal_kill, do: expected(:timeout, value)
  defp expected(name, :infinity) when name in @timeouts, do: nil

  defp expected(name, value) when name in @timeouts and (not is_integer(value) or value < 0),
    do: "a number of milliseconds or :infinity"

  defp expected(:on_failure, value) when value not in [:exit, :raise, :return],
    do: ":exit, :raise or :return"

  defp expected(name, value) when name in [:crate, :program] and not is_binary(value) and not is_list(value),
    do: "a path"

  defp expected(name, value) when name in [:restart_program, :force] and not is_boolean(value), do: "true or false"
  defp expected(:callbacks, value) when is_function(value), do: "a list of functions"

  defp expected(name, value) when name in [:outbox, :repo] and (not is_atom(value) or value in [nil, true, false]),
    do: "an Ecto repo"

  defp expected(:connect, value),
    do: if(not (is_list(value) and Enum.all?(value, &is_atom/1)), do: "a list of node names as atoms")

  defp expected(:after, value) when is_atom(value) and value not in [nil, false, :oldest, :latest],
    do: "an event's number or cursor, :oldest or :latest"

  defp expected(:owner, value) when not is_pid(value), do: "a pid"
  defp expected(_name, _value), do: nil

  defp key?([code | rest]) when code in 0..0xD7FF or code in 0xE000..0x10FFFF, do: is_list(rest) and key?(rest)
  defp key?([_other | _rest]), do: false
  defp key?(key) when is_bitstring(key), do: is_binary(key)
  defp key?(key), do: String.Chars.impl_for(key) != nil

  defp variable?({name, value}), do: List.Chars.impl_for(name) && List.Chars.impl_for(value)
  defp variable?(_other), do: false
end
