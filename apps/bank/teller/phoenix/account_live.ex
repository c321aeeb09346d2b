defmodule TellerWeb.AccountLive do
  use Phoenix.LiveView

  def mount(%{"id" => id}, _session, socket) do
    if connected?(socket), do: Beamline.Entity.subscribe(Bank.Account, id, after: :latest)
    {:ok, assign(socket, id: id, balance: Bank.Account.balance(id, timeout: 30_000))}
  end

  def handle_event("deposit", _params, socket) do
    Teller.deposit(socket.assigns.id, 500, Ecto.UUID.generate())
    {:noreply, socket}
  end

  def handle_info(%Beamline.Event{data: %{balance: balance}}, socket) do
    {:noreply, assign(socket, balance: balance)}
  end

  def render(assigns) do
    ~H"""
    <p>{@id} has {@balance} cents.</p>
    <button phx-click="deposit">Deposit 500</button>
    """
  end
end
