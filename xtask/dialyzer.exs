# Runs Dialyzer on the compiled Mix package and an application that uses it, and
# fails on any finding that is not in its baseline.
[folder, baseline] = System.argv()
beams = folder |> Path.join("lib/*/ebin/*.beam") |> Path.wildcard() |> Enum.map(&String.to_charlist/1)

# A PLT of only the modules that the package calls takes a fraction of the time of a whole one.
called =
  for beam <- beams,
      {:ok, {_, imports: imports}} = :beam_lib.chunks(beam, [:imports]),
      {module, _, _} <- imports,
      do: module

libraries =
  for module <- Enum.uniq(called ++ [Application, GenServer, Supervisor, Exception, Inspect, Mix.Task, Mix.Task.Compiler]),
      path = :code.where_is_file(~c"#{module}.beam"),
      is_list(path),
      do: path

plt = folder |> Path.join("#{:erlang.phash2({System.version(), libraries})}.plt") |> String.to_charlist()
if !File.exists?(plt), do: :dialyzer.run(analysis_type: :plt_build, files: libraries, output_plt: plt)

# A finding has no line number, so that it survives edits elsewhere in its file.
findings =
  for {tag, {file, _}, message} <- :dialyzer.run(files: beams, init_plt: plt), tag != :warn_unknown do
    text = :dialyzer.format_warning({tag, {file, 0}, message}, filename_opt: :fullpath, indent_opt: false)
    text |> to_string() |> String.replace(":0:", ":", global: false) |> String.split() |> Enum.join(" ")
  end

new = findings -- String.split(File.read!(baseline), "\n")
Enum.each(new, &IO.puts/1)
IO.puts("Dialyzer checked #{length(beams)} modules, and has #{length(new)} new findings")
if new != [], do: System.halt(1)
