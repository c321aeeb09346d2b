defmodule Beamline.ProjectTest do
  # Runs the package's Mix tasks in new projects. A script stands in for Cargo, and "builds" the fixture.
  use ExUnit.Case

  import Beamline.TestHelper

  @moduletag timeout: 300_000
  @moduletag :release

  setup do
    folder = Path.join(System.tmp_dir!(), "beamline-project-#{System.pid()}")
    on_exit(fn -> File.rm_rf!(folder) end)
    Mix.shell(Mix.Shell.Process)
    File.mkdir_p!("#{folder}/bin")
    File.write!("#{folder}/foreign", <<0x7F, "ELF", 0::400>>)

    File.write!("#{folder}/bin/cargo", """
    #!/bin/sh
    case "$*" in
      -vV) echo "host: this-machine" ;;
      *"--target other-machine") echo '{"reason":"","executable":"#{folder}/foreign"}' ;;
      *) echo '{"reason":"","executable":"#{fixture()}"}' ;;
    esac
    """)

    File.chmod!("#{folder}/bin/cargo", 0o755)
    Process.put(:path, "#{folder}/bin:#{System.get_env("PATH")}")
    %{folder: folder}
  end

  # Creates a project that has the package in `vendor`.
  defp new_project(project, vendor, config) do
    Mix.Tasks.New.run([project, "--sup"])
    File.mkdir_p!("#{vendor}/elixir/beamline")
    for name <- Mix.Project.config()[:package][:files], do: File.cp_r!(name, "#{vendor}/elixir/beamline/#{name}")
    depth = length(Path.split(project)) - length(Path.split(Path.dirname(vendor)))
    package = String.duplicate("../", depth) <> "vendor/elixir/beamline"
    edit("#{project}/mix.exs", "deps: deps()", "#{config}deps: [{:beamline, path: #{inspect(package)}} | deps()]")
    project
  end

  defp edit(file, old, new), do: File.write!(file, String.replace(File.read!(file), old, new))

  defp mix(project, arguments, status \\ 0) do
    env = [{"MIX_ENV", "dev"}, {"PATH", Process.get(:path)}]
    {output, actual} = System.cmd("mix", arguments, cd: project, stderr_to_stdout: true, env: env)
    assert actual == status, output
    output
  end

  test "a project like Phoenix's builds, reloads, cross-compiles, and fails without its crate", %{folder: folder} do
    project = new_project("#{folder}/shop", "#{folder}/vendor", "\r\n      compilers: Mix.compilers(),\r\n")
    File.mkdir_p!("#{project}/config")
    File.write!("#{project}/config/dev.exs", "import Config\nconfig :shop, Endpoint,\n  code_reloader: true,\n  a: 1\n")
    mix(project, ~w(beamline.new fixture))
    assert [_] = Regex.scan(~r/compilers:/, File.read!("#{project}/mix.exs"))
    assert File.read!("#{project}/mix.exs") =~ "compilers: [:beamline] ++ Mix.compilers(),\r\n"
    config = Config.Reader.read!("#{project}/config/dev.exs")
    assert [:beamline | _] = config[:shop][Endpoint][:reloadable_compilers]

    code = """
    before = Fixture.os_pid()
    Mix.Task.rerun("compile.beamline")
    same? = Fixture.os_pid() == before
    Mix.Task.rerun("compile.beamline", ["--force"])
    IO.inspect({same?, Fixture.os_pid() == before, Fixture.Second.name()})
    """

    assert mix(project, ["run", "-e", code]) =~ "{true, false, :second}"

    File.rm!("#{project}/lib/beamline/fixture.ex")
    edit("#{project}/mix.exs", "deps: [", ~s(beamline: [target: "other-machine"], deps: [))
    mix(project, ~w(compile))
    assert File.read!("#{project}/priv/beamline/fixture") == File.read!("#{folder}/foreign")
    assert File.read!("#{project}/lib/beamline/fixture.ex") =~ "def divide("

    # Phoenix's Dockerfile copies `lib` and `priv`, with or without the developer's program.
    for missing <- ~w(native priv lib/beamline) do
      File.rm_rf!("#{project}/#{missing}")
      assert mix(project, ~w(compile), 1) =~ ~r/native\/fixture is missing.*COPY native native/
    end
  end

  test "the packaged files create a crate, test it without Rust, and let it move out", %{folder: folder} do
    project = new_project("#{folder}/shop", "#{folder}/vendor", "")
    mix(project, ~w(beamline.new fixture))
    assert File.read!("#{project}/native/fixture/Cargo.toml") =~ ~s(version = "=#{Mix.Project.config()[:version]}")
    mix(project, ~w(compile --warnings-as-errors))

    paths = String.split(Process.get(:path), ":")
    Process.put(:path, paths |> Enum.reject(&File.exists?("#{&1}/cargo")) |> Enum.join(":"))
    assert mix(project, ~w(compile), 1) =~ "cargo is not on the PATH"
    File.mkdir_p!("#{project}/config")
    File.write!("#{project}/config/config.exs", "import Config\nconfig :beamline, testing: true\n")
    code = "Beamline.Test.stub(Fixture, :os_pid, fn -> :stubbed end); IO.inspect(Fixture.os_pid())"
    assert mix(project, ["run", "-e", code]) =~ ":stubbed"

    File.rm_rf!("#{project}/native")
    File.write!("#{project}/priv/beamline/own", "")
    edit("#{project}/mix.exs", "deps: [", "beamline: [crates: []], deps: [")
    assert mix(project, ~w(compile), 1) =~ "start Beamline.Service"
    edit("#{project}/lib/shop/application.ex", ~r/\{Beamline, .*\}/, "{Beamline.Service, name: Fixture}")
    mix(project, ~w(compile))
    assert File.ls!("#{project}/priv/beamline") == ["own"]
  end

  test "an umbrella can move, and its release runs the program under eval", %{folder: folder} do
    Mix.Tasks.New.run(["#{folder}/old", "--umbrella"])
    releases = "releases: [all: [version: \"1\", include_erts: false, applications: [shop: :permanent]]], "
    edit("#{folder}/old/mix.exs", "deps: deps()", releases <> "deps: deps()")
    project = new_project("#{folder}/old/apps/shop", "#{folder}/old/vendor", "")
    File.mkdir_p!("#{folder}/old/vendor/crates/beamline")
    mix(project, ~w(beamline.new fixture))
    assert File.read!("#{project}/native/fixture/Cargo.toml") =~ ~s(path = "../../../../vendor/crates/beamline")

    File.rename!("#{folder}/old", "#{folder}/new")
    mix("#{folder}/new", ~w(release))
    File.rm_rf!("#{folder}/new/apps")

    code = """
    Application.load(:shop)
    {:ok, _} = Beamline.start_link(name: Fixture, crate: "native/fixture")
    IO.inspect({:result, Fixture.divide(6, 3)})
    """

    {output, _} = System.cmd("#{folder}/new/_build/dev/rel/all/bin/all", ["eval", code], stderr_to_stdout: true)
    assert output =~ "{:result, 2}"
  end
end
