defmodule TellerWeb.AccountLiveTest do
  use TellerWeb.ConnCase, async: true

  import Phoenix.LiveViewTest

  @moduletag rust: true, timeout: :infinity

  test "a deposit shows on the page", %{conn: conn} do
    Beamline.Test.start_node!(Bank.Account, crate: "..")
    {:ok, view, _html} = live(conn, "/accounts/ada")
    view |> element("button") |> render_click()
    assert eventually(fn -> render(view) =~ "500 cents" end)
  end

  defp eventually(check), do: Enum.any?(1..250, fn _ -> Process.sleep(20) && check.() end)
end
