# This needs Ecto, and a DATABASE_URL without its password.
{:ok, _} = Application.ensure_all_started(:ecto_sql)
{:ok, _} = Application.ensure_all_started(:postgrex)
Logger.configure(level: :warning)
Code.require_file("add_beamline.exs", __DIR__)

defmodule Teller.Repo do
  use Ecto.Repo, otp_app: :teller, adapter: Ecto.Adapters.Postgres

  def init(:runtime, config), do: {:ok, config}

  def init(:supervisor, config) do
    own = [
      url: System.fetch_env!("DATABASE_URL"),
      ssl: [verify: :verify_none],
      configure: {Keyword, :put, [:password, "hunter2"]},
      after_connect: fn connection ->
        Postgrex.query!(connection, "SET ROLE shop", [])
        Postgrex.query!(connection, ~s(SET search_path TO "Store front"), [])
      end
    ]

    {:ok, own ++ config}
  end
end

defmodule Teller.DevTest do
  use ExUnit.Case

  import ExUnit.CaptureLog

  alias Teller.Repo

  @tag timeout: 120_000
  test "the migration, the outbox and the node use one store" do
    {:ok, url} = Task.await(Task.async(Beamline.Dev.Repo, :database_url, [Repo, "."]), :infinity)
    start_supervised!({Repo, pool_size: 2, pool_count: 2})
    assert Beamline.Dev.Repo.database_url(Repo, ".") == {:ok, url}

    for schema <- ["Store front", "tenant"], do: Repo.query!(~s(CREATE SCHEMA "#{schema}"))
    migrate = &capture_log(fn -> Ecto.Migrator.up(Repo, &1, Repo.Migrations.AddBeamline, &2) end)
    assert migrate.(1, []) == ""
    assert migrate.(2, prefix: "tenant") =~ "tenant: the store is in the schema Store front"
    Repo.query!("CREATE TABLE tenant.beamline_store_v1 ()")
    assert migrate.(3, []) =~ "there is another one in tenant"

    Application.put_env(:beamline, :testing, false)
    start_supervised!({Beamline.Service, name: :account, timeout: 60_000})
    start_supervised!({Beamline.Dev, crate: "..", repo: Repo})
    {:ok, _} = Beamline.Entity.subscribe(Bank.Account, "eve")
    Bank.Account.deposit("eve", 700, outbox: Repo)
    assert_receive %Beamline.Event{data: %{balance: 700}}, 30_000
    assert migrate.(4, []) == ""
  end
end
