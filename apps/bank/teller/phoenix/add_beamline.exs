defmodule Teller.Repo.Migrations.AddBeamline do
  use Ecto.Migration

  def change, do: Beamline.Migration.up(version: 3)
end
