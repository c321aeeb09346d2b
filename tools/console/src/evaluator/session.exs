# The remote half of a shell or notebook session. Code.eval_string/2 runs it with `owner`, `colours` and `recalls`
# bound, so no module is loaded. This process stores the contexts. Each lane evaluates in a separate process, so that
# runaway code can be killed.
#
# `IEx.configure/1` and `break!` need the IEx application, which `iex --remsh` also starts.
Application.ensure_all_started(:iex)
Process.flag(:trap_exit, true)
session = self()
helpers = Code.ensure_loaded?(IEx.Helpers)
silent = :"do not show this result in output"
max_length = 200_000

env = Code.env_for_eval(file: "iex")

env =
  if helpers do
    {_, _, env} = Code.eval_quoted_with_env(quote(do: import(IEx.Helpers)), [], env)
    env
  else
    env
  end

fresh = {%{}, env, []}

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
history = fn values ->
  if helpers do
    # Elixir 1.14 has `init/0`, and later versions have `init/1`.
    Code.ensure_loaded(IEx.History)
    none = apply(IEx.History, :init, if(function_exported?(IEx.History, :init, 0), do: [], else: [1]))
    values |> Enum.take(1) |> Enum.reduce(none, &IEx.History.append(&2, &1, 1))
  end
end

prune = fn stack ->
  internal = [:elixir, :elixir_eval, :elixir_expand, :erl_eval, :elixir_compiler, Code]
  Enum.take_while(stack, fn entry -> elem(entry, 0) not in internal end)
end

# Returns the failing line: the innermost location in the file, or else the start of the running expression.
line_of = fn reason, stack, file, at ->
  inner =
    Enum.find_value(stack, fn
      {_, _, _, info} -> if to_string(info[:file]) == file, do: info[:line]
      _ -> nil
    end)

  case reason do
    %{line: line, file: ^file} when is_integer(line) and line > 0 -> line
    _ -> inner || at
  end
end

shorten = fn text -> if byte_size(text) > max_length, do: String.slice(text, 0, max_length) <> " ...", else: text end

show = fn value, width ->
  syntax = if colours and function_exported?(IO.ANSI, :syntax_colors, 0), do: IO.ANSI.syntax_colors(), else: []
  configured = Application.get_env(:iex, :inspect, [])
  shorten.(inspect(value, Keyword.merge([pretty: true, width: width, syntax_colors: syntax], configured)))
end

# Converts a list of maps or keyword lists with similar keys into column names, the first rows and the row count.
label = fn key -> if is_atom(key), do: Atom.to_string(key), else: inspect(key) end

short = fn value ->
  if is_binary(value) and String.valid?(value),
    do: String.slice(value, 0, 200),
    else: String.slice(inspect(value, limit: 20, printable_limit: 200), 0, 200)
end

fields = fn
  %{} = row when not is_map_key(row, :__struct__) -> Map.to_list(row) |> Enum.sort()
  [{_, _} | _] = row -> if Keyword.keyword?(row), do: row, else: []
  _ -> []
end

table = fn value, max_rows ->
  with true <- max_rows > 0 and is_list(value) and value != [],
       true <- List.improper?(value) == false,
       rows = value |> Enum.take(max_rows) |> Enum.map(fields),
       false <- Enum.any?(rows, &(&1 == [])),
       keys = rows |> Enum.flat_map(fn row -> Enum.map(row, &elem(&1, 0)) end) |> Enum.uniq(),
       true <- length(keys) <= 50 and Enum.all?(rows, &(2 * length(&1) >= length(keys))) do
    cells =
      for row <- rows do
        for key <- keys do
          case List.keyfind(row, key, 0) do
            {_, value} -> short.(value)
            nil -> ""
          end
        end
      end

    {Enum.map(keys, label), cells, length(value)}
  else
    _ -> nil
  end
end

elixir = fn code, file, line, {binding, env, values} ->
  Process.put(:beamline_v, fn n -> recall.(values, n) end)
  Process.put(:iex_history, history.(values))
  quoted = Code.string_to_quoted!(code, file: file, line: line)
  # A module may define its own function named `v`.
  quoted = if recalls and not (code =~ "defmodule"), do: Macro.prewalk(quoted, rewrite_v), else: quoted
  quoted = if recalls, do: Macro.prewalk(quoted, allow_bare_calls), else: quoted

  all =
    case quoted do
      {:__block__, _, [_ | _] = all} -> all
      one -> [one]
    end

  # Evaluate one expression at a time, so that the line is known even if stack traces omit evaluated code.
  Enum.reduce(all, {nil, Map.to_list(binding), %{env | file: file}}, fn one, {_, binding, env} ->
    with {_, meta, _} <- one, do: Process.put(:beamline_line, Keyword.get(meta, :line, line))
    Code.eval_quoted_with_env(one, binding, env)
  end)
end

show_erlang = fn value, width ->
  shorten.(:unicode.characters_to_binary(:io_lib.format("~*tp", [width, value])))
end

map_first_letter = fn name, to ->
  <<first::utf8, rest::binary>> = Atom.to_string(name)
  String.to_atom(to.(<<first::utf8>>) <> rest)
end

# Elixir's `count` is Erlang's `Count`.
erlang = fn code, file, line, {binding, env, _} ->
  syntax_error = fn at, module, descriptor ->
    raise(SyntaxError, file: file, line: at, column: 1, description: to_string(module.format_error(descriptor)))
  end

  at = fn
    {line, _} -> line
    line -> line
  end

  text = if String.ends_with?(String.trim_trailing(code), "."), do: code, else: code <> "\n."

  tokens =
    case :erl_scan.string(String.to_charlist(text), line) do
      {:ok, tokens, _} -> tokens
      {:error, {where, module, descriptor}, _} -> syntax_error.(at.(where), module, descriptor)
    end

  erl_bindings =
    for {name, value} <- binding, is_atom(name), reduce: :erl_eval.new_bindings() do
      all -> :erl_eval.add_binding(map_first_letter.(name, &String.upcase/1), value, all)
    end

  forms =
    tokens
    |> Enum.chunk_while([], fn
      {:dot, _} = dot, one -> {:cont, Enum.reverse([dot | one]), []}
      token, one -> {:cont, [token | one]}
    end, fn _ -> {:cont, []} end)
    |> Enum.flat_map(fn tokens ->
      case :erl_parse.parse_exprs(tokens) do
        {:ok, forms} -> forms
        {:error, {where, module, descriptor}} -> syntax_error.(at.(where), module, descriptor)
      end
    end)

  {value, erl_bindings} =
    Enum.reduce(forms, {nil, erl_bindings}, fn form, {_, erl_bindings} ->
      Process.put(:beamline_line, at.(:erl_anno.location(elem(form, 1))))
      {:value, value, erl_bindings} = :erl_eval.expr(form, erl_bindings)
      {value, erl_bindings}
    end)

  elixir_binding = for {name, value} <- :erl_eval.bindings(erl_bindings), do: {map_first_letter.(name, &String.downcase/1), value}
  {value, elixir_binding, env}
end

run = fn {language, code, file, line, width, rows, number}, {old, env, values} = state ->
  Process.put(:beamline_line, line)

  try do
    {value, binding, env} =
      if language == :erlang, do: erlang.(code, file, line, state), else: elixir.(code, file, line, state)

    bound = Map.new(Enum.reject(binding, fn {name, value} -> match?(%{^name => ^value}, old) end))
    values = if recalls, do: Enum.take([{number, value} | values], 20), else: []
    text = if language == :erlang, do: show_erlang.(value, width), else: show.(value, width)
    reply = if value == silent, do: :silent, else: {:value, text, table.(value, rows)}
    {reply, {bound, env, values}}
  catch
    kind, reason ->
      stack = __STACKTRACE__
      # Add "did you mean" suggestions and the attempted clauses.
      {blamed, pruned} =
        if kind == :error, do: Exception.blame(kind, reason, prune.(stack)), else: {reason, prune.(stack)}

      error_text = shorten.(Exception.format(kind, blamed, pruned))
      {{:failed, error_text, line_of.(reason, stack, file, Process.get(:beamline_line))}, {%{}, env, values}}
  end
end

run_with_diagnostics = fn {_, _, file, _, _, _, _} = job, state ->
  if function_exported?(Code, :with_diagnostics, 1) do
    {{reply, state}, diagnostics} = Code.with_diagnostics(fn -> run.(job, state) end)
    notes = for %{severity: severity, message: message} <- diagnostics, do: "#{severity}: #{message}\n"

    case reply do
      {:failed, error_text, line} ->
        error_line =
          Enum.find_value(diagnostics, fn
            %{severity: :error, file: at, position: {line, _}} -> if to_string(at) == file, do: line
            %{severity: :error, file: at, position: line} -> if to_string(at) == file, do: line
            _ -> nil
          end)

        {{:failed, IO.iodata_to_binary([notes, error_text]), error_line || line}, state}

      other ->
        if notes != [], do: IO.write(notes)
        {other, state}
    end
  else
    run.(job, state)
  end
end

evaluator = fn evaluator ->
  # Only the session process retains values, so that large ones are freed as soon as their context is discarded.
  for key <- [:beamline_v, :iex_history], do: Process.delete(key)
  :erlang.garbage_collect()

  receive do
    {^session, :eval, id, leader, job, state} ->
      Process.group_leader(self(), leader)
      {reply, state} = run_with_diagnostics.(job, state)
      send(session, {self(), :done, id, reply, state})
      evaluator.(evaluator)
  end
end

start = fn -> spawn_link(fn -> evaluator.(evaluator) end) end

# IEx completion queries the shell's evaluator for variables and imports. This process replies from a context.
serve_completion = fn serve_completion, {binding, env, _} = state ->
  receive do
    {:variables_from_binding, _, ref, from, prefix} ->
      names = for {name, _} when is_atom(name) <- Map.to_list(binding), do: Atom.to_string(name)
      send(from, {ref, Enum.filter(names, &String.starts_with?(&1, prefix))})

    {:value_from_binding, _, ref, from, name, path} ->
      value =
        Enum.reduce(path, Map.fetch(binding, name), fn
          key, {:ok, %{} = map} -> Map.fetch(map, key)
          _, _ -> :error
        end)

      send(from, {ref, value})

    {:fields_from_env, _, ref, from, fields} ->
      send(from, {ref, Map.take(env, fields)})
  end

  serve_completion.(serve_completion, state)
end

expand = fn id, line, state ->
  spawn(fn ->
    Process.put(:evaluator, spawn_link(fn -> serve_completion.(serve_completion, state) end))

    expanded =
      try do
        IEx.Autocomplete.expand(line, self())
      catch
        _, _ -> :none
      end

    send(owner, {:expanded, id, expanded})
    exit(:shutdown)
  end)
end

# `contexts` maps ids to state, `lanes` maps ids to pids, and `running` maps each busy pid to its evaluation.
loop = fn loop, contexts, lanes, running ->
  receive do
    {^owner, :eval, id, lane, context, parent, leader, job} ->
      pid = Map.get_lazy(lanes, lane, start)
      state = Map.get(contexts, parent, fresh)
      send(pid, {session, :eval, id, leader, job, state})
      loop.(loop, contexts, Map.put(lanes, lane, pid), Map.put(running, pid, {id, context, parent, state}))

    {^owner, :interrupt, lane} ->
      with %{^lane => pid} <- lanes, do: Process.exit(pid, :kill)
      loop.(loop, contexts, Map.delete(lanes, lane), running)

    {^owner, :expand, id, context, line} ->
      expand.(id, line, Map.get(contexts, context, fresh))
      loop.(loop, contexts, lanes, running)

    {^owner, :forget, gone} ->
      loop.(loop, Map.drop(contexts, gone), lanes, running)

    {pid, :done, id, reply, {bound, env, values}} when is_map_key(running, pid) ->
      {_, context, parent, {binding, _, _}} = running[pid]
      state = {Map.merge(binding, bound), env, values}
      # A failed evaluation leaves no context, unless it continues its own context.
      failed = match?({:failed, _, _}, reply) and context != parent
      contexts = if failed, do: Map.delete(contexts, context), else: Map.put(contexts, context, state)
      names = for {name, _} when is_atom(name) <- Map.to_list(elem(state, 0)), do: Atom.to_string(name)
      send(owner, {:done, id, reply, names})
      loop.(loop, contexts, lanes, Map.delete(running, pid))

    {:EXIT, ^owner, _} ->
      for {_, pid} <- lanes, do: Process.exit(pid, :kill)
      :ok

    {:EXIT, pid, reason} ->
      error_text = shorten.(Exception.format_exit(reason))

      case running do
        %{^pid => {id, _, _, _}} -> send(owner, {:ended, id, error_text})
        # A linked process took the idle lane down. Print from a new process, because printing can block.
        _ -> if pid in Map.values(lanes), do: spawn(fn -> IO.puts("** (EXIT from #{inspect(pid)}) #{error_text}") end)
      end

      lanes = Map.reject(lanes, fn {_, other} -> other == pid end)
      loop.(loop, contexts, lanes, Map.delete(running, pid))

    _ ->
      loop.(loop, contexts, lanes, running)
  end
end

loop.(loop, %{}, %{}, %{})
