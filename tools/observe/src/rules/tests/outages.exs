# Outages for the checks to name, and healthy situations that resemble them. Each function returns once it has started.
defmodule Shop.Server do
  use GenServer

  def start(name), do: {:ok, _} = GenServer.start(__MODULE__, [], name: name)
  def run(server, work, timeout \\ :infinity), do: GenServer.call(server, {:run, work}, timeout)

  def init(parked), do: {:ok, parked}
  def handle_call({:run, work}, _from, parked), do: {:reply, work.(), parked}
  def handle_call(:park, from, parked), do: {:noreply, [from | parked]}
  def handle_cast(work, parked), do: {:noreply, [work.() | parked]}
end

defmodule ShopWeb.CartLive do
  def start(count, work), do: for(_ <- 1..count, do: :proc_lib.spawn(__MODULE__, :init, [work]))
  def init(work), do: work.()
end

defmodule Shop.Payments do
  def charge(socket, amount), do: {amount, :gen_tcp.recv(socket, 0)}
  def retry(attempt), do: Process.sleep(50) && retry(attempt + 1)
end

# The part of db_connection 2.8 that the checks look at.
defmodule DBConnection.Holder do
  def start_pool(name, size) do
    pool = spawn(fn -> lend(for _ <- 1..size, do: :ets.new(__MODULE__, [:public, {:heir, self(), nil}])) end)
    Process.register(pool, name)
  end

  def run(name, work) do
    table = checkout_call(Process.whereis(name))
    work.()
    :ets.give_away(table, Process.whereis(name), nil)
  end

  defp checkout_call(pool) do
    lock = Process.monitor(pool)
    send(pool, {:checkout, self()})
    receive do: ({:"ETS-TRANSFER", table, _, _} -> Process.demonitor(lock) && table)
  end

  defp lend(free, line \\ [])
  defp lend([table | free], [next | line]), do: :ets.give_away(table, next, nil) && lend(free, line)

  defp lend(free, line) do
    receive do
      {:checkout, caller} -> lend(free, line ++ [caller])
      {:"ETS-TRANSFER", table, _, _} -> lend(free ++ [table], line)
    end
  end
end

defmodule Shop.Report do
  def export, do: {:done, DBConnection.Holder.run(Shop.Repo, fn -> {:ok, Process.sleep(:infinity)} end)}
  def render, do: total(2_000_000, 0)
  defp total(0, sum), do: sum
  defp total(n, sum), do: total(n - 1, sum + rem(n, 7))
end

defmodule Shop.Socket do
  use GenServer
  def init(part), do: {:ok, {part, []}, 1000}
  def handle_info(:timeout, {part, kept}), do: {:noreply, {part, [part.() | kept]}, 1000}
end

defmodule Outages do
  alias Shop.Server
  alias ShopWeb.CartLive

  # Run this on the other node before `chain`.
  def payments do
    Server.start(Shop.Payments)
  end

  def chain(node) do
    Enum.each([Shop.Cart, Shop.Stock], &Server.start/1)
    charge = fn -> Server.run({Shop.Payments, node}, &Outages.charge/0) end
    CartLive.start(300, fn -> Server.run(Shop.Cart, fn -> Server.run(Shop.Stock, charge) end) end)
  end

  def charge do
    {:ok, listener} = :gen_tcp.listen(0, ip: :loopback)
    {:ok, port} = :inet.port(listener)
    {:ok, socket} = :gen_tcp.connect({127, 0, 0, 1}, port, active: false)
    Shop.Payments.charge(socket, 5)
  end

  # Each also monitors an idle process of its own, and nobody else waits.
  def deadlock do
    Enum.each([Shop.Orders, Shop.Users], &Server.start/1)

    for {name, other} <- [{Shop.Orders, Shop.Users}, {Shop.Users, Shop.Orders}] do
      GenServer.cast(name, fn ->
        Process.monitor(elem(Agent.start(Map, :new, []), 1))
        Process.sleep(200)
        Server.run(other, &Map.new/0)
      end)
    end
  end

  # The callers give up after a while, and others take their place.
  def callers_time_out do
    Server.start(Shop.Mailer)
    GenServer.cast(Shop.Mailer, fn -> Task.await(Task.async(Process, :sleep, [:infinity]), :infinity) end)
    forever(fn -> CartLive.start(2, fn -> catch_exit(fn -> Server.run(Shop.Mailer, &Map.new/0, 2000) end) end) end, 100)
  end

  def retry_loop do
    Server.start(Shop.Rates)
    CartLive.start(100, fn -> Server.run(Shop.Rates, fn -> Shop.Payments.retry(0) end) end)
  end

  def exhausted_pool do
    DBConnection.Holder.start_pool(Shop.Repo, 4)
    for _ <- 1..4, do: spawn(Shop.Report, :export, [])
    Process.sleep(100)
    CartLive.start(20, fn -> DBConnection.Holder.run(Shop.Repo, &Map.new/0) end)
  end

  # A stream's tasks wait for a stuck server, on a node whose bag has 200 000 rows under one key. The callers monitor much else.
  def stream_behind_obstacles do
    Enum.each([Shop.Cart, Shop.Stock], &Server.start/1)
    Server.run(Shop.Stock, fn -> :ets.insert(:ets.new(:index, [:duplicate_bag]), List.duplicate({1, :binary.copy("x", 80)}, 200_000)) end)
    GenServer.cast(Shop.Stock, fn -> Process.sleep(:infinity) end)
    fetch = fn _ -> Server.run(Shop.Stock, &Map.new/0) end
    GenServer.cast(Shop.Cart, fn -> Enum.to_list(Task.async_stream([1], fetch, timeout: :infinity)) end)
    others = for _ <- 1..1000, do: spawn(Process, :sleep, [:infinity])
    CartLive.start(20, fn -> Enum.each(others, &Process.monitor/1) && Server.run(Shop.Cart, &Map.new/0) end)
  end

  def pool_without_connections do
    pool = spawn(fn -> :ets.new(DBConnection.ConnectionPool.Queue, []) && Process.sleep(:infinity) end)
    Process.register(pool, Shop.Down)
    CartLive.start(5, fn -> DBConnection.Holder.run(Shop.Down, &Map.new/0) end)
  end

  # Stop the other node first.
  def full_connection(node) do
    CartLive.start(20, fn -> Enum.each(1..10_000, fn _ -> send({:sink, node}, :binary.copy("x", 500_000)) end) end)
  end

  def spread_leak do
    for _ <- 1..1000, do: GenServer.start(Shop.Socket, fn -> :binary.copy("0123456789", 200) end)
    table = :ets.new(:rate_limits, [:public])
    forever(fn -> :ets.insert(table, {make_ref(), 1}) end, 1000)
  end

  def spread_backlog do
    workers = for _ <- 1..200, do: :proc_lib.spawn(CartLive, :init, [fn -> Process.sleep(:infinity) end])
    forever(fn -> Enum.each(workers, &send(&1, :event)) end, 1000)
  end

  def short_processes do
    forever(fn -> spawn_monitor(Shop.Report, :render, []) && receive(do: (_ -> :ok)) end, 0)
  end

  def open_files(count) do
    Server.start(Shop.Uploads)
    Server.run(Shop.Uploads, fn -> for _ <- 1..count, do: File.open!("/dev/null") end)
  end

  def healthy do
    # Standbys monitor each other, have stray messages, and wait for a lock.
    Enum.each([Shop.Lock, Shop.Second, Shop.Third, Shop.Slow, Shop.Import, Shop.Leader], &Server.start/1)

    for {name, other} <- [{Shop.Second, Shop.Third}, {Shop.Third, Shop.Second}] do
      GenServer.cast(name, fn -> Process.monitor(other) && GenServer.call(Shop.Lock, :park, :infinity) end)
      send(name, :heartbeat)
    end

    # Long polls, one of which monitors a process that reads no messages.
    CartLive.start(200, fn -> GenServer.call(Shop.Lock, :park, :infinity) end)
    GenServer.cast(Shop.Leader, fn -> Process.sleep(:infinity) end)
    send(Shop.Leader, :stray)
    CartLive.start(1, fn -> Process.monitor(Shop.Leader) && GenServer.call(Shop.Lock, :park, :infinity) end)

    # Three more monitor a loop with stray messages.
    manager = spawn(Process, :sleep, [:infinity])
    Enum.each([:late, :late], &send(manager, &1))
    CartLive.start(3, fn -> Process.monitor(manager) && GenServer.call(Shop.Lock, :park, :infinity) end)

    # A slow server works through its line, and a long job makes progress.
    for _ <- 1..100, do: forever(fn -> Server.run(Shop.Slow, fn -> Process.sleep(2000) end) end, 0)
    CartLive.start(5, fn -> Server.run(Shop.Import, fn -> Shop.Payments.retry(0) end) end)

    # A task with a stray message takes its time.
    CartLive.start(1, fn ->
      task = Task.async(Process, :sleep, [:infinity])
      send(task.pid, :late)
      Task.await(task, :infinity)
    end)

    # Pools are always full, but their connections change hands.
    for {name, size, workers} <- [{Shop.Replica, 4, 12}, {Shop.Single, 1, 2}] do
      DBConnection.Holder.start_pool(name, size)
      for _ <- 1..workers, do: forever(fn -> DBConnection.Holder.run(name, fn -> Process.sleep(20) end) end, 0)
    end

    # Processes gain references to the same binaries.
    banners = :binary.copy("0123456789abcdef", 262_144)
    for _ <- 1..100, do: GenServer.start(Shop.Socket, fn -> resend(banners) end)
    :ok
  end

  defp resend(binary) do
    parent = self()
    spawn(fn -> send(parent, {:banner, binary}) end)
    receive do: ({:banner, copy} -> copy)
  end

  defp forever(step, pause), do: spawn(fn -> Enum.each(Stream.cycle([1]), fn _ -> step.() && Process.sleep(pause) end) end)

  defp catch_exit(work) do
    work.()
  catch
    :exit, _ -> :ok
  end
end
