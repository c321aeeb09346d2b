# Gives a shell the value history of IEx.
helpers = Code.ensure_loaded?(IEx.Helpers)

# `v()` and `v(n)` use a separate history, because the IEx history does not count failed expressions.
recall = fn values, n ->
  found = if n < 0, do: Enum.at(values, -n - 1), else: List.keyfind(values, n, 0)
  if found, do: elem(found, 1), else: raise("v(#{n}) is out of bounds, #{length(values)} values are kept")
end

rewrite_v = fn
  {:v, _, []} -> quote(do: Process.get(:beamline_v).(-1))
  {:v, _, [n]} -> quote(do: Process.get(:beamline_v).(unquote(n)))
  other -> other
end

# As in IEx, a bare `self` is a call unless a variable has that name.
allow_bare_calls = fn
  {name, meta, context} when is_atom(name) and is_atom(context) ->
    {name, Keyword.put_new(meta, :if_undefined, :apply), context}

  other ->
    other
end

# `v` and `i()` read the last value from the IEx history, so only that value is stored there.
iex_history = fn values ->
  if helpers do
    # Elixir 1.14 has `init/0`, and later versions have `init/1`.
    Code.ensure_loaded(IEx.History)
    none = apply(IEx.History, :init, if(function_exported?(IEx.History, :init, 0), do: [], else: [1]))
    values |> Enum.take(1) |> Enum.reduce(none, &IEx.History.append(&2, &1, 1))
  end
end

install = fn values ->
  Process.put(:beamline_v, fn n -> recall.(values, n) end)
  Process.put(:iex_history, iex_history.(values))
end

rewrite = fn quoted, code ->
  # A module may define its own function named `v`.
  quoted = if code =~ "defmodule", do: quoted, else: Macro.prewalk(quoted, rewrite_v)
  Macro.prewalk(quoted, allow_bare_calls)
end

%{install: install, rewrite: rewrite}
