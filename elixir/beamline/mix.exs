defmodule Beamline.MixProject do
  use Mix.Project

  def project do
    [
      app: :beamline,
      version: "0.1.1",
      elixir: "~> 1.14",
      xref: xref(),
      description: "Calls Rust like a module, under an Elixir supervisor or as a service on other nodes"
    ]
  end

  def application, do: [extra_applications: [:logger]]

  # Only the compiler task uses these modules. Newer versions honour its `:no_warn_undefined` attribute instead.
  defp xref do
    if Version.match?(System.version(), "< 1.15.0"), do: [exclude: [:crypto, :httpc, :public_key]], else: []
  end
end
