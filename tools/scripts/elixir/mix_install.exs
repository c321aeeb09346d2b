# A notebook's `Mix.install`. This file evaluates to a function of the dependencies and the options.
#
# Only a standalone runtime installs packages. Any other node belongs to the user, so the function reports what the node
# has, and never loads, starts or configures an application.
built_in = [:kino, :kino_vega_lite, :vega_lite]

name_of = fn
  name when is_atom(name) -> name
  dependency when tuple_size(dependency) in 2..3 and is_atom(elem(dependency, 0)) -> elem(dependency, 0)
  other -> raise ArgumentError, "invalid dependency #{inspect(other)}; write it as {:name, \"~> 1.0\"}"
end

# Reads the `.app` file, because `Application.load/1` would change the node.
specification = fn name ->
  with nil <- Application.spec(name),
       file when is_list(file) <- :code.where_is_file(~c"#{name}.app"),
       {:ok, [{:application, ^name, keys}]} <- :file.consult(file) do
    keys
  else
    keys when is_list(keys) -> keys
    _ -> nil
  end
end

# Erlang applications can have versions such as 5.1 or 4.2.0.1, which `Version` rejects.
matches? = fn version, requirement ->
  three_parts = (String.split(version, ".") ++ ["0", "0"]) |> Enum.take(3) |> Enum.join(".")

  case with(:error <- Version.parse(version), do: Version.parse(three_parts)) do
    {:ok, version} -> Version.match?(version, requirement)
    :error -> false
  end
end

classify = fn dependency ->
  name = name_of.(dependency)
  requirement = is_tuple(dependency) and elem(dependency, 1)
  keys = specification.(name)
  version = to_string(keys[:vsn])

  cond do
    name in built_in ->
      {:built_in, name}

    keys == nil ->
      {:missing, name}

    is_binary(requirement) and not matches?.(version, requirement) ->
      {:different, "#{name} #{version} (the notebook asks for #{requirement})"}

    is_tuple(keys[:mod]) and not List.keymember?(Application.started_applications(), name, 0) ->
      {:present, "#{name} #{version} (not started)"}

    true ->
      {:present, "#{name} #{version}"}
  end
end

list = fn label, items -> if items not in [nil, []], do: IO.puts("#{label}: #{Enum.join(items, ", ")}") end

report = fn dependencies, options ->
  found = dependencies |> Enum.map(classify) |> Enum.group_by(&elem(&1, 0), &elem(&1, 1))
  IO.puts("Mix.install does not change #{node()}.")
  list.("Already on the node", found[:present])
  list.("Built into Beamline", found[:built_in])
  list.("Ignored options", Keyword.keys(options))
  list.("Different version", found[:different])
  list.("Missing", found[:missing])
  Process.put(:beamline_missing_packages, found[:missing] || [])

  if found[:missing] || found[:different] do
    IO.puts("Cells that need these packages may fail. To install them in a separate process, use --runtime standalone.")
  end
end

install = fn dependencies, options ->
  {provided, wanted} = Enum.split_with(dependencies, &(name_of.(&1) in built_in))
  list.("Built into Beamline", Enum.map(provided, name_of))

  try do
    # A VM can install only once, so an empty list must not use up that chance.
    if wanted != [] or options != [], do: Mix.install(wanted, options)
  rescue
    error in Mix.Error ->
      advice =
        cond do
          error.message =~ "same dependencies" -> "; reconnect to start a new runtime"
          error.message =~ "find an SCM" -> "; install Hex with `mix local.hex`, then restart the runtime"
          true -> ""
        end

      reraise %{error | message: error.message <> advice}, []
  end
end

fn
  dependencies, options when is_list(dependencies) and is_list(options) ->
    action = if :persistent_term.get(:beamline_standalone, false), do: install, else: report
    action.(dependencies, options)
    :ok

  _, _ ->
    raise ArgumentError, "Mix.install expects a list of dependencies and a keyword list of options"
end
