# Completes code with `IEx.Autocomplete`. This file evaluates to a function that replies to the owner.
variable_names = fn binding -> for name when is_atom(name) <- Map.keys(binding), do: Atom.to_string(name) end

# IEx completion queries the shell's evaluator for variables and imports. This process replies from a context.
serve_completion = fn serve_completion, {binding, %{env: env}} = state ->
  receive do
    {:variables_from_binding, _, ref, from, prefix} ->
      send(from, {ref, Enum.filter(variable_names.(binding), &String.starts_with?(&1, prefix))})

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

# The owner waits this long for the reply.
timeout_ms = 2000

kill_if_late = fn completer ->
  Process.monitor(completer)
  timer = :erlang.start_timer(timeout_ms, self(), nil)

  receive do
    {:DOWN, _, _, _, _} -> :ok
    {:timeout, ^timer, _} -> Process.exit(completer, :kill)
  end
end

complete = fn id, line, {binding, _} = state ->
  Process.put(:evaluator, spawn_link(fn -> serve_completion.(serve_completion, state) end))

  expanded =
    try do
      IEx.Autocomplete.expand(line, self())
    catch
      _, _ -> {:variables, variable_names.(binding)}
    end

  send(owner, {:expanded, id, expanded})
  exit(:shutdown)
end

fn id, line, state ->
  completer = spawn(fn -> complete.(id, line, state) end)
  spawn(fn -> kill_if_late.(completer) end)
end
