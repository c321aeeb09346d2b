defmodule Beamline.ServiceTest do
  use ExUnit.Case
  use Beamline.CallTests
  use Beamline.SourceTests

  alias Beamline.Service

  @moduletag :cluster

  setup_all do
    start_node(:"shop@127.0.0.1")
    :ok
  end

  setup do
    start_supervised!({Service, name: Fixture, timeout: 30_000})
    wait_until(fn -> :pg.get_members(:beamline_services, Fixture) == [] end)
    %{first: start_replica(), me: self()}
  end

  # The program exits when its port closes with the test.
  defp start_replica do
    node = :"replica#{System.unique_integer([:positive])}@127.0.0.1"

    env = [
      SERVICE_PARENT: node(),
      RELEASE_NODE: node,
      RELEASE_DISTRIBUTION: :name,
      BEAMLINE_COOKIE: Node.get_cookie(),
      BEAMLINE_VISIBILITY: :hidden
    ]

    env = for {name, value} <- env, do: {to_charlist(name), to_charlist(value)}
    {:os_pid, os_pid} = Port.info(Port.open({:spawn_executable, fixture()}, env: env), :os_pid)
    on_exit(fn -> signal(os_pid, "CONT") end)
    wait_until(fn -> node in Service.replicas(Fixture) end)
    %{node: node, os_pid: os_pid}
  end

  defp key_of(replica), do: Enum.find(1..1000, &(call(:os_pid, [], key: &1) == replica.os_pid))

  test "a caller waits for a replica until its timeout", %{first: first} do
    signal(first.os_pid, 9)
    wait_until(fn -> Service.replicas(Fixture) == [] end)
    refute Beamline.ready?(Fixture)
    assert %{kind: :unavailable, did_run: :no} = failure(:echo, [1], timeout: 20)
    assert catch_exit(call(:echo, [1], timeout: 20)) == {:no_replica, {Fixture, :echo, 1}}
    assert catch_exit(Service.call_all(Fixture, :echo, [1], timeout: 20)) == {:no_replica, {Fixture, :echo, 1}}
    caller = Task.async(fn -> call(:os_pid) end)
    assert start_replica().os_pid == Task.await(caller, :infinity)
  end

  test "calls spread over the replicas, follow their key, or go to all", %{first: first} do
    replicas = Enum.sort_by([first, start_replica()], & &1.node)
    seen = Stream.repeatedly(fn -> call(:os_pid) end) |> Stream.uniq() |> Enum.take(2)
    assert Enum.sort(seen) == Enum.sort(for replica <- replicas, do: replica.os_pid)
    key = key_of(first)
    assert Enum.uniq(for _ <- 1..20, do: call(:os_pid, [], key: key)) == [first.os_pid]
    assert Service.call_all(Fixture, :os_pid, []) == for(replica <- replicas, do: {replica.node, {:ok, replica.os_pid}})
    assert [{_, {:error, {:error, :undef}}}, {_, {:error, {:error, :undef}}}] = Service.call_all(Fixture, :missing, [])
  end

  test "a call to all leaves no message for a caller that traps exits" do
    caller =
      Task.async(fn ->
        Process.flag(:trap_exit, true)
        assert [{_node, {:ok, 1}}] = Service.call_all(Fixture, :echo, [1])
        refute_receive _message, 100
      end)

    Task.await(caller, :infinity)
  end

  test "the first call to all reaches every connected replica", %{first: first} do
    nodes = Enum.sort(for replica <- [first, start_replica(), start_replica()], do: replica.node)
    :ok = stop_supervised(Fixture)
    :ok = GenServer.stop(:beamline_services)
    start_supervised!({Service, name: Fixture, timeout: 30_000})
    assert Service.call_all(Fixture, :echo, [1]) == for(node <- nodes, do: {node, {:ok, 1}})
  end

  test "a rolling restart fails no call", %{first: first} do
    callers = for _ <- 1..8, do: Task.async(&echo_until_stopped/0)

    Enum.reduce(1..2, first, fn _, old ->
      new = start_replica()
      signal(old.os_pid, "TERM")
      wait_until(fn -> old.node not in Node.list(:connected) end)
      new
    end)

    for caller <- callers, do: send(caller.pid, :stop)
    Task.await_many(callers, :infinity)
  end

  test "a rolling restart fails no upload", %{first: first, me: me} do
    Beamline.PackingTests.ensure_orders(&start_supervised!/1)

    pausing =
      Stream.each(1..100, fn number ->
        if number == 50 do
          send(me, :halfway)
          assert_receive :continue
        end
      end)

    Enum.reduce(1..2, first, fn _, old ->
      wait_until(fn -> Service.replicas(Fixture.Orders) == [old.node] end)
      uploads = for _ <- 1..8, do: Task.async(fn -> Fixture.Orders.sum_slowly(pausing) end)
      for _ <- uploads, do: assert_receive(:halfway)
      new = start_replica()
      signal(old.os_pid, "TERM")
      wait_until(fn -> Service.replicas(Fixture.Orders) == [new.node] end)
      for upload <- uploads, do: send(upload.pid, :continue)
      assert Task.await_many(uploads, :infinity) == List.duplicate(5050, 8)
      wait_until(fn -> old.node not in Node.list(:connected) end)
      new
    end)
  end

  defp echo_until_stopped do
    assert call(:echo, [self()]) == self()
    receive do: (:stop -> :ok), after: (1 -> echo_until_stopped())
  end

  test "a crash fails a running call, unless it is idempotent", %{first: first, me: me} do
    start_replica()
    key = key_of(first)
    once = Task.async(fn -> catch_exit(call(:wait, [me], key: key)) end)
    again = spawn(fn -> call(:wait_again, [me], key: key) end)
    for _ <- 1..2, do: assert_receive(:started)
    signal(first.os_pid, 9)
    assert Task.await(once, :infinity) == {{:replica_down, first.node}, {Fixture, :wait, 1}}
    assert_receive :started
    Process.exit(again, :kill)
    assert_receive :stopped
    refute_received :started
  end

  test "a frozen replica is avoided until it responds, even if its connection is full", %{first: first, me: me} do
    second = start_replica()
    key = key_of(first)
    signal(first.os_pid, "STOP")
    large = :binary.copy("x", 30_000_000)
    upload = Task.async(fn -> call(:echo, [large], key: key) end)
    spawn(fn -> call(:wait_again, [me], key: key) end)
    assert_receive :started
    wait_until(fn -> Service.replicas(Fixture) == [second.node] end)
    assert call(:os_pid, [], key: key) == second.os_pid

    signal(first.os_pid, "CONT")
    assert Task.await(upload, :infinity) == large
    wait_until(fn -> call(:os_pid, [], key: key) == first.os_pid end)
  end

  for {size, count} <- [{1_000_000, 100}, {20_000, 3000}] do
    test "a full queue rejects calls, and drops those of #{size} bytes whose callers have gone", %{first: first} do
      stop_supervised!(Fixture)
      start_supervised!({Service, name: Fixture, timeout: 30_000, freeze_time: 600_000, max_queued_bytes: 10_000_000})
      call(:os_pid)
      signal(first.os_pid, "STOP")
      argument = :binary.copy("x", unquote(size))
      callers = for _ <- 1..unquote(count), do: spawn(fn -> call(:echo, [argument]) end)
      wait_until(fn -> match?({:overloaded, _}, catch_exit(call(:os_pid, [], timeout: 200))) end)
      for caller <- callers, do: Process.exit(caller, :kill)
      wait_until(fn -> match?({:timeout, _}, catch_exit(call(:os_pid, [], timeout: 200))) end)
      signal(first.os_pid, "CONT")
      assert call(:echo, [argument]) == argument
    end
  end

  test "the call of a process on another node ends with that process", %{me: me} do
    start_supervised!({Beamline, name: :program, module: Fixture, program: fixture()})
    arguments = [~c"-setcookie", ~c"#{Node.get_cookie()}", ~c"-pa" | :code.get_path()]

    {:ok, _peer, other} =
      :peer.start_link(%{name: :peer.random_name(), host: ~c"127.0.0.1", args: arguments, wait_boot: 60_000})

    for name <- [Fixture, :program] do
      %{holder: holder} = counter = call(:open, [me], to: name)
      assert_receive :started
      term = Beamline.Frame.term({:wait, [me]})

      request =
        if counter.node,
          do: {:stream, Beamline.Frame.call(:call, 2 ** 63, 0, "", term)},
          else: Beamline.Frame.wrap(:call, 2 ** 63, term)

      caller = Node.spawn(other, Beamline.Reply, :request, [holder, 2 ** 63, request, :infinity])
      assert_receive :started
      Process.exit(caller, :kill)
      assert_receive :stopped
    end
  end

  test "an overloaded replica's call goes to another", %{first: first, me: me} do
    start_replica()
    key = key_of(first)

    for _ <- 1..2 do
      spawn(fn -> call(:wait_alone, [me], key: key) end)
      assert_receive :started
    end

    assert {:overloaded, _} = catch_exit(call(:wait_alone, [me], key: key))
  end

  test "a call with a resource goes to the replica that has it", %{first: first, me: me} do
    start_replica()
    counter = call(:open, [me], key: key_of(first))
    assert Enum.map(1..20, fn _ -> call(:add, [counter]) end) == Enum.to_list(1..20)
    assert Enum.uniq(for _ <- 1..20, do: call(:os_pid, [], to: counter)) == [first.os_pid]

    signal(first.os_pid, 9)
    wait_until(fn -> first.node not in Service.replicas(Fixture) end)
    assert_raise ArgumentError, ~r/resource is gone/, fn -> call(:add, [counter]) end
    assert {:error, %Beamline.Error{kind: :unavailable, did_run: :no}} = call(:add, [counter], on_failure: :return)
  end

  test "a caller without the package cannot receive a resource", %{first: first} do
    assert inspect(catch_error(:erpc.call(first.node, Fixture, :open_text, []))) =~ "Mix package"
  end

  test "a program without the package finds a replica with pg and calls it with erpc" do
    [replica] = :pg.get_members(:beamline_services, Fixture)
    assert :erpc.call(node(replica), Fixture, :divide, [6, 3]) == 2
  end

  test "stopping the client cancels its calls", %{me: me} do
    caller = Task.async(fn -> catch_exit(call(:wait, [me])) end)
    assert_receive :started
    stop_supervised!(Fixture)
    assert {:shutdown, _} = Task.await(caller, :infinity)
    assert_receive :stopped
    assert {:noproc, _} = catch_exit(call(:os_pid))
  end
end
