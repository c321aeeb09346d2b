defmodule Mix.Beamline.Incremental do
  @moduledoc false
  # Makes Cargo's release profile incremental outside `prod`. Cargo keeps both builds, so a change of environment
  # compiles nothing again.

  @variable "CARGO_PROFILE_RELEASE_INCREMENTAL"

  @doc "Returns the variables for a release build of a crate in this workspace."
  @spec variables(Path.t(), Path.t()) :: [{String.t(), String.t()}]
  def variables(crate, workspace) do
    if Mix.env() == :prod or set_by_user?(crate, workspace), do: [], else: [{@variable, "true"}]
  end

  # Our variable would override these. `CARGO_INCREMENTAL` overrides it in turn.
  defp set_by_user?(crate, workspace),
    do: System.get_env(@variable) != nil or Enum.any?(["#{workspace}/Cargo.toml" | configs(crate)], &has_setting?/1)

  defp configs(crate) do
    home = System.get_env("CARGO_HOME") || "#{System.user_home()}/.cargo"
    ancestors = crate |> Path.expand() |> Path.split() |> Enum.scan(&Path.join(&2, &1))
    folders = [home | Enum.map(ancestors, &Path.join(&1, ".cargo"))]
    for folder <- folders, name <- ~w(config config.toml), do: Path.join(folder, name)
  end

  # Stable Cargo cannot print a profile, and Elixir has no TOML parser, so the key counts in any table.
  defp has_setting?(file) do
    case File.read(file) do
      {:ok, text} -> text =~ ~r/^[^#\n]*\bincremental["']?\s*=/m
      {:error, _reason} -> false
    end
  end
end
