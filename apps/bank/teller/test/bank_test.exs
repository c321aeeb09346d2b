defmodule BankTest do
  use ExUnit.Case, async: true

  @moduletag rust: true, tmp_dir: true, timeout: :infinity

  test "a repeated deposit counts once", %{tmp_dir: folder} do
    env = [{"DATABASE_URL", "sqlite:#{folder}/bank.db"}]
    Beamline.Test.start_node!([Bank.Interest, :account], crate: "..", env: env)

    assert Teller.deposit("ada", 1000, "gift") == {:ok, 1000}
    assert Teller.deposit("ada", 1000, "gift") == {:ok, 1000}
    assert Teller.summary("ada") == %{balance: 1000, forecast: 1210}
  end
end
