defmodule Teller.Application do
  @moduledoc false

  use Application

  @impl true
  def start(_type, _arguments) do
    children = [
      {Beamline.Service, name: Bank.Interest},
      {Beamline.Service, name: :account}
    ]

    Supervisor.start_link(children, strategy: :one_for_one)
  end
end
