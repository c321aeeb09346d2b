defmodule Beamline.MixProject do
  use Mix.Project

  def project do
    [
      app: :beamline,
      version: "0.1.8",
      elixir: "~> 1.14",
      xref: xref(),
      test_ignore_filters: [&String.starts_with?(&1, "test/activity/")],
      name: "Beamline",
      package: package(),
      docs: docs(),
      description: "Calls Rust like a module, under an Elixir supervisor or as a service on other nodes"
    ]
  end

  def application, do: [extra_applications: [:logger]]

  defp package do
    [
      licenses: ["MIT", "Apache-2.0"],
      links: %{},
      files: ~w(lib priv templates mix.exs README.md LICENSE-MIT LICENSE-APACHE)
    ]
  end

  defp docs do
    [
      main: "readme",
      extras: ["README.md"],
      groups_for_modules: [
        Clusters: [Beamline.Service, Beamline.Entity, Beamline.Event, Beamline.Migration, Beamline.Replica],
        Diagnosis: [Beamline.Activity],
        "Development and testing": [Beamline.Dev, Beamline.Test]
      ]
    ]
  end

  # Only the compiler task uses these modules. Newer versions honour its `:no_warn_undefined` attribute instead.
  defp xref do
    if Version.match?(System.version(), "< 1.15.0"), do: [exclude: [:crypto, :httpc, :public_key]], else: []
  end
end
