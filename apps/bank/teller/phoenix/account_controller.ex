defmodule TellerWeb.AccountController do
  use Phoenix.Controller, formats: [:json]

  @spec show(Plug.Conn.t(), map()) :: Plug.Conn.t()
  def show(conn, %{"id" => id}), do: json(conn, Teller.summary(id))
end
