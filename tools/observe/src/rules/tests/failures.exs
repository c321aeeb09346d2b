# Requests that fail or time out, and busy nodes that are healthy. Each function of `Failing` returns once it has started.

# A client whose own frames fill the eight that the VM keeps by default.
defmodule Acme.Client do
  def get(port), do: {:ok, layer(6, port)}

  defp layer(0, port) do
    {:ok, socket} = :gen_tcp.connect({127, 0, 0, 1}, port, active: false)
    with {:error, _} <- :gen_tcp.recv(socket, 0, 2000), do: raise("no answer for secret-4711")
  end

  defp layer(depth, port), do: {wrap(depth - 1, port)}
  defp wrap(depth, port), do: {layer(depth, port)}
end

defmodule Shop.Payments do
  def charge(port), do: {:charged, Acme.Client.get(port)}
end

defmodule Shop.Catalog do
  def title(product), do: {:ok, product.title}
end

defmodule Shop.Rates do
  use GenServer
  def init(time), do: {:ok, time}
  def handle_call(:current, _, time), do: {:reply, Process.sleep(time), time}
end

defmodule Shop.Socket do
  use GenServer
  def init(socket), do: :timer.send_interval(100, :binary.copy("x", 50_000)) && {:ok, socket}
  def handle_info(prices, socket), do: :gen_tcp.send(socket, prices) && {:noreply, socket}
end

defmodule Shop.LogShipper do
  def log(_, _), do: Process.sleep(2000) && :ok
end

defmodule Shop.NullLog do
  def log(_, _), do: :ok
end

defmodule Shop.Application do
  def start(_, _), do: Supervisor.start_link([], strategy: :one_for_one, name: Shop.Supervisor)
  def stop(_), do: :ok
end

defmodule ShopWeb.Page do
  require Logger

  def serve(page, argument), do: {200, apply(__MODULE__, page, [argument])}

  def pay(port), do: {Shop.Payments.charge(port)}
  def product(product), do: {Shop.Catalog.title(product)}
  def label(_), do: {GenServer.call(Shop.Labels, :render)}
  def book(slot), do: {:mnesia.transaction(fn -> {:mnesia.write({:slots, slot, true})} end)}
  def home(_), do: {Logger.warning("GET /"), :ok}
  def report(_), do: {Process.sleep(1500)}
  def import(rows), do: {Enum.each(1..rows, &import_row/1)}

  def rates(timeout) do
    {GenServer.call(Shop.Rates, :current, timeout)}
  catch
    :exit, _ -> 504
  end

  # One request in forty raises, and another logs an error from a function that does nothing else.
  def search(_) do
    case :rand.uniform(40) do
      1 -> {Shop.Catalog.title(%{})}
      2 -> {complain()}
      _ -> {Shop.Catalog.title(%{title: "tea"})}
    end
  end

  defp complain, do: {Logger.error("no results")}
  defp import_row(_), do: {Logger.error("cannot save a row")}
end

defmodule Failing do
  def setup do
    for id <- :logger.get_handler_ids(), do: :logger.remove_handler(id)
    :ok = :logger.add_handler(:null, Shop.NullLog, %{})
    :ok = :application.load({:application, :acme, modules: [Acme.Client]})
    :ok = :application.load({:application, :shop, mod: {Shop.Application, []}})
    :ok = Application.start(:shop)
  end

  def upstream_hangs do
    {listener, port} = listen()
    spawn(fn -> Stream.run(Stream.repeatedly(fn -> :gen_tcp.accept(listener) end)) end)
    load(:pay, port, 5)
  end

  def every_request_raises(rate \\ 5), do: load(:product, %{name: "secret-4711"}, rate)

  # The agent stops counting early in each batch.
  def every_row_fails, do: load(:import, 5000, 1)

  # Like Cowboy, another process reports each crash, in a format for `error_logger`.
  def server_is_gone do
    report = fn ->
      {_, monitor} = spawn_monitor(fn -> exit(catch_with_stack(fn -> ShopWeb.Page.serve(:label, nil) end)) end)
      receive do: ({:DOWN, ^monitor, _, _, reason} -> :error_logger.error_msg(~c"request ~p: ~p", [1, reason]))
    end

    spawn(fn -> Enum.each(Stream.interval(200), fn _ -> report.() end) end)
  end

  def table_is_locked do
    :ok = :mnesia.start()
    {:atomic, :ok} = :mnesia.create_table(:slots, [])
    spawn(:mnesia, :transaction, [fn -> :mnesia.write_lock_table(:slots) && Process.sleep(:infinity) end])
    load(:book, 1, 5)
  end

  def server_is_overloaded do
    {:ok, _} = GenServer.start(Shop.Rates, 400, name: Shop.Rates)
    load(:rates, 1500, 5)
  end

  def clients_do_not_read do
    {listener, port} = listen()

    for _ <- 1..5 do
      {:ok, _} = :gen_tcp.connect({127, 0, 0, 1}, port, active: false, recbuf: 4096)
      {:ok, socket} = :gen_tcp.accept(listener)
      GenServer.start(Shop.Socket, socket)
    end
  end

  def listener_is_full do
    {_, port} = listen()
    for _ <- 1..7, do: {:ok, _} = :gen_tcp.connect({127, 0, 0, 1}, port, active: false)
  end

  def log_handler_is_slow do
    :ok = :logger.add_handler(:shipper, Shop.LogShipper, %{})
    load(:home, nil, 5)
  end

  def application_crashes, do: Process.exit(Process.whereis(Shop.Supervisor), :kill)

  def lock_is_kept do
    Process.register(spawn(fn -> :global.set_lock({:global, self()}) && Process.sleep(:infinity) end), :holder)
  end

  # This node logs more errors than those above.
  def busy do
    load(:search, nil, 200)
    load(:report, nil, 5)
  end

  defp catch_with_stack(work) do
    work.()
  catch
    :exit, reason -> {reason, __STACKTRACE__}
  end

  defp listen do
    {:ok, listener} = :gen_tcp.listen(0, ip: :loopback, active: false, backlog: 100, sndbuf: 16_384)
    {listener, elem(:inet.port(listener), 1)}
  end

  defp load(page, argument, rate) do
    spawn(fn ->
      :timer.apply_interval(div(1000, rate), Task, :start, [ShopWeb.Page, :serve, [page, argument]])
      Process.sleep(:infinity)
    end)
  end
end
