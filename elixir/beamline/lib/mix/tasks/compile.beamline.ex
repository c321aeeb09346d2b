defmodule Mix.Tasks.Compile.Beamline do
  @shortdoc "Builds Rust programs and generates their modules"
  @moduledoc """
  Builds each crate into `priv/beamline/NAME`, and writes its modules to `lib/beamline/NAME.ex`. A program that
  runs in this VM is restarted if it has changed. The program of a crate that has left the project is deleted.

      compilers: [:beamline] ++ Mix.compilers(),
      beamline: [crates: ["native/pricing"]]

  ## Options under `:beamline`

    * `:crates` - the crates' directories. Defaults to those in `native/` that depend on `beamline`. Of several
      binaries, this uses the one with the directory's name, or else `default-run`.
    * `:profile` - the Cargo profile. Defaults to `"release"`, which is incremental outside `prod` unless you set
      `incremental` for Cargo yourself. All environments share `priv`, so run `mix release` without `--no-compile`.
    * `:target` - the Rust target to build for. Defaults to Cargo's own choice, which follows `CARGO_BUILD_TARGET`.
    * `:platform` - the key to look up in `:prebuilt`. Defaults to this machine's, such as `"linux-x86_64"`.
    * `:prebuilt` - programs to use instead of building, as `[name: %{platform => {file_or_url, sha256}}]`.
    * `:cacertfile` - the CA certificates for downloads. Defaults to those of the OS.

  ## Reloading

  A program that has changed is restarted after `recompile` in IEx, which fails its running calls and closes its
  resources. Phoenix's code reloader does the same if the endpoint's `:reloadable_compilers` starts with `:beamline`.
  `mix beamline.new` adds that.

  ## Cross-compiling

  To cross-compile, set `beamline: [target: "aarch64-unknown-linux-gnu"]` in `mix.exs`, or `CARGO_BUILD_TARGET`. If the
  program cannot run on the build machine, the compiler builds it a second time to generate the module. `:platform`
  selects a prebuilt program for another platform.

  ## Without a Rust toolchain

  `cargo xtask dist` builds static programs and their `SHA256SUMS`. List them in the project in `mix.exs`:

  ```elixir
  beamline: [
    prebuilt: [
      pricing: %{
        "linux-x86_64" => {"https://example.com/pricing-0.1.0-linux-x86_64", "9f86d081..."},
        "macos-aarch64" => {"vendor/pricing-0.1.0-macos-aarch64", "60303ae2..."}
      }
    ]
  ]
  ```

  `mix compile` fetches the program for its own platform once, and checks the checksum before it runs it. On a platform
  without an entry, it builds the crate. HTTPS servers are verified against the system's CAs, or against `:cacertfile`.
  A download follows up to 5 redirects, times out after 5 minutes, and ignores proxy variables.
  """

  use Mix.Task.Compiler

  alias Mix.Beamline.{Cargo, Missing, Prebuilt}

  @recursive true

  @impl true
  def run(arguments) do
    config = config()
    Missing.check!(names(config), Mix.Project.config()[:beamline][:crates] != nil)
    Enum.each(Missing.stale_programs(names(config)), &remove/1)

    {statuses, diagnostics} =
      config |> names() |> Enum.map(&compile(&1, config, "--force" in arguments)) |> Enum.unzip()

    # Mix only links `priv` into the build if it exists, and this may have created it.
    if :ok in statuses, do: Mix.Project.build_structure()
    # Another VM, such as an editor's, may have built the program, so this also runs if nothing was built now.
    Beamline.Server.reload_all()
    {Enum.find([:error, :ok], :noop, &(&1 in statuses)), Enum.concat(diagnostics)}
  end

  @impl true
  def clean, do: Enum.each(names(config()), &File.rm(program_path(&1)))

  defp remove(name) do
    File.rm!(program_path(name))
    Mix.shell().info("Removed #{program_path(name)}, because this project no longer builds it")
  end

  defp config do
    defaults = [crates: default_crates(), profile: "release", prebuilt: [], cacertfile: nil]
    defaults = [target: nil, platform: Prebuilt.platform()] ++ defaults
    config = Map.new(Keyword.validate!(Mix.Project.config()[:beamline] || [], defaults))
    prebuilt = Map.new(config.prebuilt, fn {name, sources} -> {"#{name}", sources} end)
    %{config | crates: Map.new(config.crates, &{Path.basename(&1), &1}), prebuilt: prebuilt}
  end

  defp default_crates do
    for manifest <- Path.wildcard("native/*/Cargo.toml"), File.read!(manifest) =~ ~r/^(\[dependencies\.)?beamline\b/m do
      Path.dirname(manifest)
    end
  end

  defp names(config), do: config.crates |> Map.merge(config.prebuilt) |> Map.keys()

  defp compile(name, config, force?) do
    cond do
      source = config.prebuilt[name][config.platform] ->
        {install(name, Prebuilt.fetch(source, program_path(name), config.cacertfile), config, force?), []}

      stubs_only?(name) ->
        {:noop, []}

      crate = config.crates[name] ->
        with {:ok, executable, diagnostics} <- Cargo.build(crate, config.profile, config.target) do
          {install(name, File.read!(executable), config, force?), diagnostics}
        end

      true ->
        Mix.raise("cannot find #{name} for #{config.platform}; add that platform to :prebuilt in mix.exs")
    end
  end

  defp stubs_only?(name),
    do: Beamline.TestMode.enabled?() and System.find_executable("cargo") == nil and File.exists?(module_path(name))

  defp install(name, contents, config, force?) do
    program = program_path(name)
    module = module_path(name)

    if force? or File.read(program) != {:ok, contents} or not File.exists?(module) do
      Enum.each([program, module], &File.mkdir_p!(Path.dirname(&1)))

      # A running program cannot be overwritten, but it can be replaced. That happens last, so that a failure is retried.
      stage(name, contents, fn staged ->
        write_module(name, staged, config)
        File.rename!(staged, program)
      end)

      Mix.shell().info("Generated #{program} and #{module}")
      :ok
    else
      :noop
    end
  end

  defp stage(name, contents, work) do
    staged = Path.expand("#{program_path(name)}.#{System.pid()}-#{System.unique_integer([:positive])}")

    try do
      File.write!(staged, contents)
      File.chmod!(staged, 0o755)
      work.(staged)
    after
      File.rm(staged)
    end
  end

  # A program for another platform cannot run here, so the same program for this one describes its modules.
  defp write_module(name, staged, config) do
    module = module_path(name)

    with {:error, status} <- describe(staged, module) do
      contents = File.read!(staged)
      for_host = for_host(name, config)

      cond do
        for_host not in [nil, contents] and stage(name, for_host, &describe(&1, module)) == :ok ->
          :ok

        for_host == nil and config.platform != Prebuilt.platform() and File.exists?(module) ->
          Mix.shell().info("Keeping #{module}, because the program for #{config.platform} cannot run here")

        true ->
          Mix.raise(
            "cannot generate #{module}: the program exited with status #{status}; check that it calls " <>
              "beamline::port::serve, and that it can also be built or fetched for this platform"
          )
      end
    end
  end

  defp for_host(name, config) do
    cond do
      source = config.prebuilt[name][Prebuilt.platform()] ->
        Prebuilt.fetch(source, program_path(name), config.cacertfile)

      crate = config.crates[name] ->
        Mix.shell().info("Building #{crate} for this machine too, to generate its modules")

        with {:ok, executable, _} <- Cargo.build(crate, "dev", Cargo.host(crate)),
             do: File.read!(executable),
             else: (_ -> nil)

      true ->
        nil
    end
  end

  defp describe(program, module) do
    source = program <> ".ex"
    {_output, status} = System.cmd(program, ["--beamline-bindings", source])

    try do
      if status == 0 and File.exists?(source),
        do: File.write!(module, Code.format_file!(source)),
        else: {:error, status}
    after
      File.rm(source)
    end
  end

  defp program_path(name), do: "priv/beamline/#{name}"
  defp module_path(name), do: "lib/beamline/#{name}.ex"
end
