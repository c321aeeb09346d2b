defmodule Mix.Tasks.Beamline.New do
  @shortdoc "Creates a Rust crate that runs under the application's supervisor"
  @moduledoc """
  Creates a crate in `native/`, its child spec and a test.

      mix beamline.new pricing

  It adds the compiler to `mix.exs` and the child to `lib/APP/application.ex`. In a Phoenix project, it also makes
  the code reloader run the compiler. If it does not recognise one of these files, it prints the line for you to add.
  """

  use Mix.Task

  @package Path.expand("../../..", __DIR__)
  @version Mix.Project.config()[:version]

  @impl true
  def run([name]) do
    app = Mix.Project.config()[:app] || Mix.raise("cannot create a crate here; run this in an application's directory")
    name =~ ~r/\A[a-z][a-z0-9_]*\z/ || Mix.raise("cannot use the name #{inspect(name)}; use one like image_resizer")
    {crate, module} = {"native/#{name}", Macro.camelize(name)}
    if File.exists?(crate), do: Mix.raise("cannot create #{crate}: it already exists")

    if name == "#{app}" or Code.ensure_loaded?(Module.concat([module])) do
      Mix.raise("cannot use the name #{name}: the module #{module} already exists")
    end

    files = [
      {"Cargo.toml", "#{crate}/Cargo.toml"},
      {"main.rs", "#{crate}/src/main.rs"},
      {"test.exs", "test/#{name}_test.exs"}
    ]

    for {template, file} <- files do
      assigns = [name: name, module: module, library: library(crate)]
      Mix.Generator.copy_template("#{@package}/templates/#{template}.eex", file, assigns)
    end

    add_compiler(Mix.Project.config()[:compilers] || [])
    insert("lib/#{app}/application.ex", ~r/children = \[(\r?\n)/, ~s({Beamline, name: #{module}, crate: "#{crate}"}))
    add_to_code_reloader()
    File.write!(".gitignore", "\n/#{crate}/target/\n/priv/beamline/#{name}\n", [:append])
  end

  def run(_arguments), do: Mix.raise("expected one name, as in: mix beamline.new pricing")

  # The Rust library comes from the same checkout or release as this package, so their versions always match.
  defp library(crate) do
    library = Path.expand("../../crates/beamline", Mix.Project.deps_paths()[:beamline] || @package)
    if File.dir?(library), do: "path = #{inspect(path(library, crate))}", else: ~s(version = "=#{@version}")
  end

  # The path is relative, so that the project can move, unless `mix.exs` itself names the package by an absolute one.
  defp path(library, crate) do
    declared = List.keyfind(Mix.Project.config()[:deps], :beamline, 0, {[]})
    options = declared |> Tuple.to_list() |> List.last()
    absolute? = is_list(options) and Path.type(options[:path] || "") == :absolute
    if absolute?, do: library, else: relative(Path.split(library), Path.split(Path.expand(crate)))
  end

  defp relative([same | path], [same | from]), do: relative(path, from)
  defp relative(path, from), do: Path.join(List.duplicate("..", length(from)) ++ path)

  defp add_compiler(compilers) do
    line = ~r/^[^#\n]*?\bcompilers:\s*\K(\[(?=:))?/m
    add = fn _match, list -> if list == "[", do: "[:beamline, ", else: "[:beamline] ++ " end

    cond do
      :beamline in compilers -> :ok
      File.read!("mix.exs") =~ line -> edit("mix.exs", line, add, "Add :beamline to the front of :compilers in mix.exs")
      true -> insert("mix.exs", ~r/def project do\s*\[(\r?\n)/, "compilers: [:beamline] ++ Mix.compilers()")
    end
  end

  # Phoenix only runs the compilers on this list, and leaves out those that the project does not have.
  defp add_to_code_reloader do
    file = Path.join(Path.dirname(Mix.Project.config()[:config_path]), "dev.exs")
    compilers = "reloadable_compilers: [:beamline, :phoenix_live_view, :gettext, :elixir, :app],"
    advice = "Add :beamline to the front of the endpoint's :reloadable_compilers in #{file}"
    source = with {:ok, source} <- File.read(file), do: source, else: (_ -> "")

    cond do
      source =~ ~r/reloadable_compilers:[^\]]*:beamline/ ->
        :ok

      source =~ "reloadable_compilers:" ->
        edit(file, ~r/reloadable_compilers: (\[)/, fn match, _ -> match <> ":beamline, " end, advice)

      source =~ "code_reloader: true" ->
        edit(file, ~r/code_reloader: true,(\r?\n)/, &"#{&1}  #{compilers}#{&2}", advice)

      true ->
        :ok
    end
  end

  # Adds an element to the front of the list that `opening` starts. Its one group is the file's line break.
  defp insert(file, opening, element) do
    advice = "Add this to #{file}, or to its equivalent in your project:\n\n    #{element}\n"
    empty = Regex.compile!(Regex.source(opening) <> "(\\s|#.*\\n)*\\]")
    comma = with {:ok, source} <- File.read(file), true <- source =~ empty, do: "", else: (_ -> ",")
    edit(file, opening, &"#{&1}      #{element}#{comma}#{&2}", advice)
  end

  # Replaces the only match of a pattern with something longer.
  defp edit(file, pattern, replacement, advice) do
    with {:ok, source} <- File.read(file), [_only] <- Regex.scan(pattern, source) do
      grow(file, source, Regex.replace(pattern, source, replacement))
      Mix.shell().info([:green, "* updating ", :reset, file])
    else
      _ -> Mix.shell().info(advice)
    end
  end

  # Pads the file first and never truncates it, so that a full disk cannot destroy the user's code.
  defp grow(file, old, new) do
    File.write!(file, String.duplicate(" ", byte_size(new) - byte_size(old)), [:append])
    File.write!(file, new, [:read])
  end
end
