# Compiles the Mix package and the workloads into the given folder, and links the Elixir applications that `bench.erl` needs to run it.
[folder] = System.argv()
File.rm_rf!(folder)
File.mkdir_p!("#{folder}/beamline/ebin")
for app <- [:elixir, :logger], do: File.ln_s!(:code.lib_dir(app), "#{folder}/#{app}")
library = Path.expand("../../elixir/beamline/lib", __DIR__)
sources = ["#{__DIR__}/work.ex", "#{library}/beamline.ex" | Path.wildcard("#{library}/beamline/**/*.ex")] ++ Path.wildcard("#{library}/mix/beamline/*.ex")
{:ok, _modules, _warnings} = Kernel.ParallelCompiler.compile_to_path(sources, "#{folder}/beamline/ebin", return_diagnostics: true)
