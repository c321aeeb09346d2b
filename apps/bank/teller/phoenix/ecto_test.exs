# This needs Ecto, LiveView and a DATABASE_URL. It has the modules that `mix phx.new` would generate.
{:ok, _} = Application.ensure_all_started(:ecto_sql)
{:ok, _} = Application.ensure_all_started(:postgrex)
Logger.configure(level: :warning)

defmodule Teller.Repo, do: use(Ecto.Repo, otp_app: :teller, adapter: Ecto.Adapters.Postgres)

defmodule Teller.Refund do
  use Ecto.Schema

  schema "refunds" do
    field(:account, :string)
    field(:cents, :integer)
  end
end

defmodule Teller.DataCase do
  use ExUnit.CaseTemplate

  using(do: quote(do: alias(Teller.Repo)))
  setup do: Ecto.Adapters.SQL.Sandbox.checkout(Teller.Repo)
end

for file <- ~w(add_beamline.exs account_live.ex refunds.ex),
    do: Code.require_file(file, __DIR__)

{:ok, repo} =
  Teller.Repo.start_link(url: System.fetch_env!("DATABASE_URL"), pool: Ecto.Adapters.SQL.Sandbox)

# The process that loads this file ends before the tests run.
Process.unlink(repo)

Teller.Repo.query!(
  "CREATE TABLE refunds (id serial, account text, cents integer CHECK (cents > 0))"
)

:ok = Ecto.Migrator.up(Teller.Repo, 1, Teller.Repo.Migrations.AddBeamline)
Ecto.Adapters.SQL.Sandbox.mode(Teller.Repo, :manual)

# Asynchronous tests start as soon as they are loaded.
Code.require_file("refunds_test.exs", __DIR__)

defmodule Teller.EctoTest do
  use ExUnit.Case

  import Ecto.Query

  alias Ecto.Adapters.SQL.Sandbox
  alias Teller.{Refunds, Repo}

  test "a message is rolled back with its transaction or its multi" do
    Sandbox.checkout(Repo)
    assert_raise Ecto.ConstraintError, fn -> Refunds.create("ada", 0) end
    deposit = fn repo, _changes -> Bank.Account.deposit("ada", 1, outbox: repo) end
    multi = Ecto.Multi.run(Ecto.Multi.new(), :deposit, deposit)
    failing = Ecto.Multi.run(multi, :check, fn _repo, _changes -> {:error, :no} end)
    assert {:error, :check, :no, %{deposit: :sent}} = Repo.transaction(failing)
    assert Beamline.Test.sent_messages(Repo) == []
    assert Repo.transaction(multi) == {:ok, %{deposit: :sent}}
    assert Beamline.Test.sent_messages(Repo) == [{:account, "ada", {:deposit, %{cents: 1}}}]
  end

  @tag timeout: :infinity
  test "a host takes the message, and queries and migrations work next to it" do
    Sandbox.mode(Repo, :auto)
    on_exit(fn -> Sandbox.mode(Repo, :manual) end)
    env = [{"DATABASE_URL", System.fetch_env!("DATABASE_URL")}]
    Beamline.Test.start_node!(Bank.Account, crate: "..", env: env)
    {:ok, _} = Beamline.Entity.subscribe(Bank.Account, "eve")
    {:ok, _refund} = Refunds.create("eve", 700)
    assert_receive %Beamline.Event{data: %{type: "received", balance: 700}}, 30_000

    assert Ecto.Migrator.up(Repo, 2, Repo.Migrations.AddBeamline) == :ok
    assert Ecto.Migrator.down(Repo, 2, Repo.Migrations.AddBeamline) == :ok
    assert Refunds.accounts_above(699) == [{"eve", 700}]
    assert Refunds.accounts_above(700) == []
    received = from(e in "beamline_events", where: e.data["type"] == "received")
    assert Repo.all(select(received, [e], type(e.data["cents"], :integer))) == [700]
    assert [%DateTime{}] = Repo.all(select(received, [e], e.created))
  end
end
