defmodule Mix.Beamline.Metadata do
  @moduledoc false
  # Asks Cargo about a crate's packages. That needs no network, and works while the code does not compile. If Cargo cannot
  # read a manifest, the answer is incomplete, and the build reports why.

  alias Mix.Beamline.Json

  @doc "Returns the program that the crate names for `cargo run`."
  @spec default_run(Path.t()) :: String.t() | nil
  def default_run(crate) do
    case for %{"default_run" => name} <- selected(read(crate)), name != nil, do: name do
      [name] -> name
      _none_or_several -> nil
    end
  end

  @doc "Returns the folders of the manifests that a build reads, and the crate's packages with their path dependencies."
  @spec local_packages(Path.t()) :: {[Path.t()], [map()]}
  def local_packages(crate) do
    workspace = read(crate)
    {found, workspaces} = workspace |> selected() |> Enum.map(&folder/1) |> Enum.reduce({%{}, [workspace]}, &visit/2)
    roots = for %{"workspace_root" => root} <- workspaces, do: root
    {roots ++ Map.keys(found), found |> Map.values() |> Enum.reject(&is_nil/1)}
  end

  defp visit(folder, {found, workspaces}) when is_map_key(found, folder), do: {found, workspaces}

  defp visit(folder, {found, workspaces}) do
    workspaces = if find(workspaces, folder), do: workspaces, else: [read(folder) | workspaces]
    package = find(workspaces, folder)
    paths = for %{"path" => path, "kind" => kind} <- package["dependencies"] || [], kind != "dev", do: path
    Enum.reduce(paths, {Map.put(found, folder, package), workspaces}, &visit/2)
  end

  defp find(workspaces, folder), do: workspaces |> Enum.flat_map(& &1["packages"]) |> Enum.find(&(folder(&1) == folder))

  defp folder(package), do: Path.dirname(package["manifest_path"])

  # In a member's folder, that member is the only default one.
  defp selected(workspace),
    do: Enum.filter(workspace["packages"], &(&1["id"] in workspace["workspace_default_members"]))

  defp read(folder) do
    with true <- File.exists?(Path.join(folder, "Cargo.toml")),
         cargo when cargo != nil <- System.find_executable("cargo"),
         {output, 0} <-
           System.cmd(cargo, ~w(metadata --no-deps --format-version 1), cd: folder, stderr_to_stdout: true),
         [json] <- Regex.run(~r/^\{"packages":[^\n]*/m, output) do
      Map.put_new(Json.decode!(json), "workspace_default_members", [])
    else
      _unreadable -> %{"packages" => []}
    end
  end
end
