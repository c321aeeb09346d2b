defmodule Beamline.ExampleTest do
  # Builds `examples/articles` with Cargo. `BEAMLINE_REPOSITORY` is the root of Beamline's repository.
  use ExUnit.Case

  @moduletag :example
  @moduletag timeout: 1_800_000

  defp run(folder, program, arguments, mix_env \\ "dev") do
    {output, status} = System.cmd(program, arguments, cd: folder, stderr_to_stdout: true, env: [{"MIX_ENV", mix_env}])
    assert status == 0, output
    output
  end

  defp edit(file, old, new), do: File.write!(file, String.replace(File.read!(file), old, new))

  test "the example works in an umbrella that has moved, and in its release" do
    repository = System.fetch_env!("BEAMLINE_REPOSITORY")
    example = "#{repository}/elixir/beamline/examples/articles"
    folder = Path.join(System.tmp_dir!(), "beamline-example-#{System.pid()}")
    on_exit(fn -> File.rm_rf!(folder) end)
    File.mkdir_p!(folder)

    run(folder, "mix", ~w(new old --umbrella))
    run("#{folder}/old/apps", "mix", ~w(new articles --sup))
    File.ln_s!(repository, "#{folder}/old/beamline")
    releases = ~s(releases: [all: [version: "1", applications: [articles: :permanent]]], )
    edit("#{folder}/old/mix.exs", "deps: deps()", releases <> "deps: deps()")
    app = "#{folder}/old/apps/articles"
    config = ~s(beamline: [profile: "dev"], deps: [{:beamline, path: "../../beamline/elixir/beamline"} | deps\(\)])
    edit("#{app}/mix.exs", "deps: deps()", config)
    run(app, "mix", ~w(beamline.new search))
    [tantivy] = Regex.run(~r/^tantivy.*\n/m, File.read!("#{example}/native/search/Cargo.toml"))
    edit("#{app}/native/search/Cargo.toml", "[dependencies]\n", "[dependencies]\n" <> tantivy)
    for path <- ~w(native/search/src test), do: File.cp_r!("#{example}/#{path}", "#{app}/#{path}")

    File.rename!("#{folder}/old", "#{folder}/new")
    assert run("#{folder}/new", "mix", ~w(test), "test") =~ ~r/4 tests, 0 failures|Result: 4 passed/
    run("#{folder}/new", "mix", ~w(release), "prod")
    File.rename!("#{folder}/new/_build/prod/rel/all", "#{folder}/release")
    File.rm_rf!("#{folder}/new")

    code = """
    Application.ensure_all_started(:articles)
    index = Search.open(".")
    Search.add(index, "Green tea")
    Search.commit(index)
    IO.inspect(Search.find(index, "tea"))
    """

    assert run(folder, "#{folder}/release/bin/all", ["eval", code]) =~ ~s(["Green tea"])
  end
end
