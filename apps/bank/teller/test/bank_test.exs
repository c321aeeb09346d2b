defmodule BankTest do
  use ExUnit.Case, async: true

  @moduletag rust: true, timeout: :infinity

  test "a repeated deposit counts once" do
    Beamline.Test.start_node!([Bank.Interest, Bank.Account], crate: "..")

    assert Teller.deposit("ada", 1000, "gift") == {:ok, 1000}
    assert Teller.deposit("ada", 1000, "gift") == {:ok, 1000}
    assert Teller.summary("ada") == %{balance: 1000, forecast: 1210}
  end
end
