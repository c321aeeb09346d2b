defmodule Beamline.Dev.Environment do
  @moduledoc false
  # The name and the variables for one start of the node. The variables have secrets, which a function keeps out of crash
  # reports.

  alias Beamline.Dev.{Copies, GeneratedFiles, Repo}
  alias Beamline.Loopback

  @spec prepare(map()) :: {:ok, node(), (() -> list())} | {:error, String.t()}
  def prepare(%{crate: crate, program: program} = runner) do
    given = Map.new(runner.env.(), fn {name, value} -> {"#{name}", "#{value}"} end)

    with {:ok, url} <- database_url(given, runner) do
      name = given_name(given["RELEASE_NODE"]) || Copies.free_name(program, crate, url || "", runner.name)

      own = [
        BEAMLINE_COOKIE: Node.get_cookie(),
        BEAMLINE_VISIBILITY: "rust-only",
        BEAMLINE_DEV_MODULES_V1: GeneratedFiles.variable(),
        BEAMLINE_DEV_NODE_V1: "true",
        CARGO_MANIFEST_DIR: crate
      ]

      database = if url, do: [DATABASE_URL: url], else: []
      env = Enum.concat([Loopback.variables(), own, database, given, Loopback.name_variables(name)])
      {:ok, name, fn -> env end}
    end
  end

  defp database_url(%{"DATABASE_URL" => url}, _runner), do: {:ok, url}
  defp database_url(_given, %{repo: nil}), do: {:ok, System.get_env("DATABASE_URL")}

  defp database_url(_given, runner) do
    with :ok <- Repo.select(runner.repo, runner.dynamic_repo),
         do: Repo.database_url(runner.repo, Path.dirname(runner.program))
  end

  defp given_name(name) when name in [nil, ""], do: nil
  defp given_name(name), do: if(name =~ "@", do: String.to_atom(name), else: Loopback.node_name(name))
end
