# This needs Phoenix and Jason, which the project does not depend on.
Code.require_file("account_controller.ex", __DIR__)

defmodule TellerWeb.AccountControllerTest do
  use ExUnit.Case, async: true

  defp show, do: TellerWeb.AccountController.show(Plug.Test.conn(:get, "/"), %{"id" => "ada"})

  test "shows an account, or fails with 503" do
    Beamline.Test.stub(Bank.Account, :balance, fn "ada" -> 5 end)
    Beamline.Test.stub(Bank.Interest, :forecast, fn _plan -> {:ok, 6} end)
    assert Jason.decode!(show().resp_body) == %{"balance" => 5, "forecast" => 6}

    Beamline.Test.stub(Bank.Account, :balance, fn _id -> Beamline.Test.failure(:overloaded) end)
    assert Plug.Exception.status(catch_error(show())) == 503
  end
end
