defmodule Mix.Beamline.Cargo do
  @moduledoc false
  # Runs Cargo, which also decides whether anything changed. The diagnostics come from the rendered messages.

  alias Mix.Beamline.{Incremental, Json, Metadata}

  @type result :: {:ok, Path.t(), list()} | {:error, list()}

  @doc "Builds a crate, for the given target or else Cargo's default. A program with the folder's name comes first."
  @spec build(Path.t(), String.t(), String.t() | nil) :: result()
  def build(crate, profile, target \\ nil),
    do: run_build(crate, profile, if(target, do: ["--target", target], else: []))

  @doc "Builds the program that `cargo run` would start."
  @spec build_default(Path.t()) :: result()
  def build_default(crate) do
    name = Metadata.default_run(crate)
    run_build(crate, "dev", if(name, do: ["--bin", name], else: []))
  end

  defp run_build(crate, profile, selection) do
    manifest = Path.expand("Cargo.toml", crate)

    File.exists?(manifest) ||
      Mix.raise("cannot build #{crate}: it has no Cargo.toml; copy it into the build, or check :crates in mix.exs")

    cargo =
      System.find_executable("cargo") ||
        Mix.raise("cannot build #{crate}: cargo is not on the PATH; install Rust, or set :prebuilt in mix.exs")

    arguments = ~w(build --profile #{profile} --color never --message-format json-render-diagnostics) ++ selection
    env = if profile == "release", do: Incremental.variables(crate, workspace_root(crate)), else: []
    {status, lines} = collect(Beamline.Launcher.open(cargo, arguments, :TERM, cd: crate, env: env, line: 4096), "", [])
    {artifacts, messages} = Enum.split_with(lines, &json?/1)
    output = Enum.join(messages, "\n")
    diagnostics = diagnostics(output, crate)

    cond do
      status == 0 -> {:ok, executable(artifacts, crate), diagnostics}
      Enum.any?(diagnostics, &(&1.severity == :error)) -> {:error, diagnostics}
      true -> {:error, [diagnostic(:error, manifest, 0, output) | diagnostics]}
    end
  end

  @doc "Returns the target of this machine."
  @spec host(Path.t()) :: String.t()
  def host(crate) do
    {output, _status} = System.cmd("cargo", ["-vV"], cd: crate)

    case Regex.run(~r/^host: (\S+)/m, output) do
      [_, host] -> host
      nil -> Mix.raise("cannot find this machine's target in the output of cargo -vV")
    end
  end

  defp collect(port, start, lines) do
    receive do
      {^port, {:data, {:noeol, part}}} ->
        collect(port, start <> part, lines)

      {^port, {:data, {:eol, part}}} ->
        line = start <> part
        if not json?(line) and not String.starts_with?(line, "    Finished"), do: Mix.shell().info(line)
        collect(port, "", [line | lines])

      {^port, {:exit_status, status}} ->
        {status, Enum.reverse(lines)}
    end
  end

  defp json?(line), do: String.starts_with?(line, ~s({"reason":))

  defp executable(artifacts, crate) do
    case for(line <- artifacts, path = Json.decode!(line)["executable"], do: path) do
      [only] ->
        only

      [] ->
        Mix.raise("cannot use #{crate}: it has no binary; add src/main.rs")

      paths ->
        programs = Map.new(paths, &{Path.basename(&1), &1})

        programs[Path.basename(Path.expand(crate))] || programs[Metadata.default_run(crate)] ||
          Mix.raise(
            "cannot choose among the binaries of #{crate} (#{Enum.join(Map.keys(programs), ", ")}); " <>
              "set default-run in its Cargo.toml"
          )
    end
  end

  defp diagnostics(output, crate) do
    pattern = ~r/^(error|warning)\b.*\n *--> (.+):(\d+):(\d+)(?:\n.+)*/m

    case Regex.scan(pattern, output) do
      [] ->
        []

      matches ->
        root = workspace_root(crate)

        for [message, severity, file, line, column] <- matches do
          position = {String.to_integer(line), String.to_integer(column)}
          diagnostic(String.to_atom(severity), Path.expand(file, root), position, message)
        end
    end
  end

  defp workspace_root(crate) do
    case System.cmd("cargo", ~w(locate-project -q --workspace --message-format plain), cd: crate) do
      {manifest, 0} -> Path.dirname(manifest)
      _ -> crate
    end
  end

  defp diagnostic(severity, file, position, message) do
    %Mix.Task.Compiler.Diagnostic{
      compiler_name: "beamline",
      severity: severity,
      file: file,
      position: position,
      message: message
    }
  end
end
