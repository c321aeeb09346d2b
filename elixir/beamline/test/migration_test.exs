defmodule Beamline.MigrationTest do
  use ExUnit.Case

  import ExUnit.CaptureLog

  # The bank's `teller/phoenix/dev_test.exs` has the real Ecto and a database.
  defmodule Elixir.Ecto.Migration do
    def repo, do: Beamline.MigrationTest.Repo
    def prefix, do: Process.get(:facts)[:prefix]
    def execute(up, _down), do: up.()
  end

  defmodule Repo do
    def __adapter__, do: Ecto.Adapters.Postgres
    def config, do: Process.get(:facts)

    def query!(sql, [], _options) do
      send(self(), {:query, sql})
      %{messages: [], rows: [["shop", !config()[:opened?], config()[:others] || []]]}
    end
  end

  defp migrate(facts) do
    Process.put(:facts, facts)
    capture_log(fn -> Beamline.Migration.up(version: 3) end)
  end

  test "runs the steps inside the statement that closes a new store's views" do
    migrate([])
    assert_received {:query, sql}
    assert sql =~ ~r/is_new :=.*-- Step 1 .*-- Step 2 .*-- Step 3 .*IF is_new THEN/s
  end

  test "warns about a prefix that is not the store's schema" do
    assert migrate(prefix: "tenant") =~ "ignores the prefix tenant: the store is in the schema shop"
    assert migrate(migration_default_prefix: :tenant) =~ "ignores the prefix tenant"
    refute migrate(prefix: "shop", migration_default_prefix: "tenant") =~ "prefix"
    refute migrate([]) =~ "store"
  end

  test "warns if the hosts may be using another schema" do
    assert migrate(others: ["public"]) =~ "there is another one in public"
    refute migrate(others: ["public"], opened?: true) =~ "store"
  end
end
