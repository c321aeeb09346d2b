defmodule Articles.Application do
  @moduledoc false

  use Application

  @impl true
  def start(_type, _arguments) do
    children = [{Beamline, name: Search, crate: "native/search"}]
    Supervisor.start_link(children, strategy: :one_for_one)
  end
end
