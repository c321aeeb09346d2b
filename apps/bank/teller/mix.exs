defmodule Teller.MixProject do
  use Mix.Project

  def project do
    [app: :teller, version: "0.1.0", deps: [{:beamline, path: "../../../elixir/beamline"}]]
  end

  def application, do: [mod: {Teller.Application, []}]
end
