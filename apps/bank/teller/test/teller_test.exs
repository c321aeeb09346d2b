defmodule TellerTest do
  use ExUnit.Case, async: true

  import Beamline.Test

  test "shows the balance and its forecast" do
    stub(Bank.Account, :balance, fn "ada" -> 1000 end)
    stub(Bank.Interest, :forecast, fn %{cents: 1000} -> {:ok, 1210} end)
    assert Teller.summary("ada") == %{balance: 1000, forecast: 1210}
  end

  test "shows the balance while forecasts are overloaded" do
    stub(Bank.Account, :balance, fn _id -> 5 end)
    stub(Bank.Interest, :forecast, fn _plan -> failure(:overloaded) end)
    assert Teller.summary("ada") == %{balance: 5, forecast: nil}
  end
end
