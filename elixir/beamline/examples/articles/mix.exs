defmodule Articles.MixProject do
  use Mix.Project

  def project do
    [
      app: :articles,
      version: "0.1.0",
      elixir: "~> 1.14",
      compilers: [:beamline] ++ Mix.compilers(),
      # A real application keeps the default, which takes longer to build.
      beamline: [profile: "dev"],
      deps: [{:beamline, path: "../.."}]
    ]
  end

  def application, do: [extra_applications: [:logger], mod: {Articles.Application, []}]
end
