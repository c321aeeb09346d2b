defmodule Beamline.ReplicaTest do
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.{Frame, Replica, Service}

  defmodule Orders do
    def echo(term), do: term
    def half(number) when is_integer(number), do: div(number, 2)
    def half_of_text(text), do: half(text)
    def numbers(observer), do: Stream.each(1..1_000_000, &send(observer, {:made, &1}))

    def sized(observer, runs) do
      runs
      |> Stream.flat_map(fn {count, size} -> Stream.map(1..count, &{&1, :binary.copy("x", size)}) end)
      |> Stream.each(fn {number, text} -> if byte_size(text) > 1000, do: send(observer, {:made, number}) end)
    end

    def bursts(observer) do
      Stream.flat_map([1, 3, 100, 5000, 1], fn count ->
        wait(observer)
        List.duplicate(count, count)
      end)
    end

    def hesitant(count), do: Stream.each(1..count, &if(rem(&1, 23) == 0, do: Process.sleep(rem(&1, 5))))
    def broken(count, ending), do: Stream.each(1..(count + 1), &if(&1 > count, do: break(ending)))

    defp break(:raise), do: raise("broken")
    defp break(:throw), do: throw(:broken)
    defp break(:exit), do: exit(:broken)
    defp break(:kill), do: Process.exit(self(), :kill)
    defp break(:link), do: crash()

    def crash do
      spawn_link(fn -> exit(:broken) end)
      Process.sleep(:infinity)
    end

    def private, do: :secret

    def wait(observer) do
      send(observer, {:started, self()})
      receive do: (:finish -> :finished)
    end

    def wait_with(observer, _text), do: wait(observer)
  end

  @functions [echo: 1, half: 1, half_of_text: 1, numbers: 1, sized: 2, bursts: 1, crash: 0, wait: 1] ++
               [hesitant: 1, broken: 2, wait_with: 2]

  defp start_replica(options), do: start_supervised!({Replica, [module: Orders, functions: @functions] ++ options})
  defp call(function, arguments, options \\ []), do: Beamline.call(Orders, function, arguments, options)

  defp session(replica), do: Enum.at(:sys.get_state(replica).sessions, 0)

  defp send_batch(owner, frame), do: send(owner, {:sys.get_state(owner).channel.token, in_large_batch(frame)})

  setup context do
    replica = start_replica(context[:options] || [])
    start_supervised!({Service, name: Orders, timeout: 30_000})
    %{me: self(), replica: replica}
  end

  test "logs where a function has raised, but not a call that it has rejected" do
    log =
      ExUnit.CaptureLog.capture_log(fn ->
        assert_raise FunctionClauseError, fn -> call(:half, ["8"]) end
        assert_raise FunctionClauseError, fn -> call(:half_of_text, ["8"]) end
      end)

    assert log =~ ~r"Orders.half_of_text/1 has failed.*replica_test.exs:\d+: Beamline.ReplicaTest.Orders.half\("s
    refute log =~ "Orders.half/1 has failed"
  end

  test "a function logs with its caller's request_id" do
    Logger.metadata(request_id: "F1")
    log = fn -> assert_raise FunctionClauseError, fn -> call(:half_of_text, ["8"]) end end
    assert ExUnit.CaptureLog.capture_log([metadata: [:request_id]], log) =~ "request_id=F1"
  end

  test "offers only the chosen functions, and counts their calls" do
    large = :binary.copy("0123456", 1_000_000)
    assert call(:echo, [large]) == large
    assert call(:half, [8]) == 4
    assert_raise UndefinedFunctionError, fn -> call(:private, []) end
    assert_raise FunctionClauseError, fn -> call(:half, ["8"]) end
    assert_raise FunctionClauseError, fn -> call(:half_of_text, ["8"]) end
    assert catch_exit(call(:crash, [])) == :broken

    assert [%{service: Orders, clients: 1, undefined: 1, functions: functions}] = Replica.list()
    counts = for %{calls: calls} = f <- functions, calls > 0, do: {f.name, f.running, calls, f.errors, f.refused}
    assert counts == [{"crash", 0, 1, 1, 0}, {"echo", 0, 1, 0, 0}, {"half", 0, 2, 0, 1}, {"half_of_text", 0, 1, 1, 0}]
  end

  for mark <- [:cancellable, :idempotent] do
    @tag options: [{mark, [wait: 1]}]
    test "kills #{mark} work when the caller exits", %{me: me} do
      caller = spawn(fn -> call(:wait, [me]) end)
      assert_receive {:started, worker}
      ref = Process.monitor(worker)
      Process.exit(caller, :kill)
      assert_receive {:DOWN, ^ref, _, _, :killed}
    end
  end

  @tag options: [cancellable: [wait: 1]]
  test "enforces the deadline of a caller that cannot cancel", %{me: me} do
    call(:echo, [1])
    caller = spawn(fn -> call(:wait, [me], timeout: 1000) end)
    assert_receive {:started, worker}
    :erlang.suspend_process(caller)
    wait_until(fn -> not Process.alive?(worker) end)
    Process.exit(caller, :kill)
  end

  test "a running call does not keep its batch in memory", %{me: me, replica: replica} do
    call(:echo, [1])
    term = Frame.term({:wait_with, [me, :binary.copy("x", 100)]})
    send_batch(session(replica), Frame.call(:call, 0, 0, "", term))
    assert_receive {:started, worker}
    {:binary, binaries} = Process.info(worker, :binary)
    send(worker, :finish)
    assert Enum.all?(binaries, fn {_id, size, _references} -> size < 1000 end)
  end

  test "an unread item does not keep its batch in memory", %{me: me, replica: replica} do
    consumer = spawn(fn -> Stream.run(Beamline.stream(Orders, :bursts, [me])) end)
    assert_receive {:started, _worker}
    :erlang.suspend_process(consumer)
    link = :sys.get_state(session(replica)).client
    [id] = for {id, {^consumer, _ref, _phase}} <- :sys.get_state(link).pending, do: id
    send_batch(link, Frame.encode(:item, id, :binary.copy("x", 100)))
    assert :binary.referenced_byte_size(take_unread_item(consumer)) < 1000
  end

  test "a stream waits for its consumer", %{me: me} do
    stream = Beamline.stream(Orders, :numbers, [me])
    assert stream |> Stream.each(fn _ -> assert_receive {:made, 33} end) |> Enum.take(1) == [1]
    refute_received {:made, 34}
    assert Enum.take(stream, 200) == Enum.to_list(1..200)
  end

  test "streams at the same time keep the order of their small and large items", %{me: me} do
    runs = [{1, 40_000}, {3000, 1}, {2, 65_536}, {5, 0}, {1, 17_000}, {500, 900}, {1, 300_000}, {3, 1}]
    read = fn _number -> Enum.to_list(Beamline.stream(Orders, :sized, [me, runs])) end
    expected = Enum.to_list(Orders.sized(me, runs))
    assert 1..4 |> Task.async_stream(read, timeout: :infinity) |> Enum.all?(&(&1 == {:ok, expected}))
  end

  test "large items after small ones stay within the limit in bytes", %{me: me} do
    stream = Beamline.stream(Orders, :sized, [me, [{5000, 1}, {1000, 100_000}]])
    assert Enum.at(stream, 5000) == {1, :binary.copy("x", 100_000)}
    wait_until(fn -> Enum.all?(hd(Replica.list()).functions, &(&1.running == 0)) end)
    refute_received {:made, 45}
  end

  test "items arrive once and in order, wherever their enumerable pauses" do
    assert Enum.to_list(Beamline.stream(Orders, :hesitant, [3000])) == Enum.to_list(1..3000)
  end

  for {ending, class} <- [raise: :error, throw: :throw, exit: :exit, kill: :exit, link: :exit] do
    test "all items arrive before the failure of a stream that ends with #{ending}", %{me: me} do
      for count <- [0, 1, 16, 31, 32, 33, 89, 5000] do
        try do
          Enum.each(Beamline.stream(Orders, :broken, [count, unquote(ending)]), &send(me, &1))
          flunk("a cut stream has ended like a whole one")
        catch
          unquote(class), reason -> assert reason in [%RuntimeError{message: "broken"}, :broken, :killed]
        end

        assert Process.info(me, :messages) == {:messages, Enum.to_list(1..count//1)}
        for number <- 1..count//1, do: assert_received(^number)
      end
    end
  end

  test "maps keep their keys, whether or not their neighbours share them" do
    odd = [%{}, %{id: 1}, %{id: 1, other: 2}, {[:id], [[1]]}, %{1 => 1}, %{1.0 => 1}, Map.new(1..40, &{&1, -&1}), 1..2]

    for item <- odd do
      items = Enum.map(1..300, &%{id: &1, name: "#{&1}"}) ++ List.duplicate(item, 300) ++ odd
      assert Enum.to_list(Beamline.stream(Orders, :echo, [items])) === items
    end
  end

  test "maps keep their values, whether or not their neighbours share them" do
    <<negative_zero::float>> = <<128, 0::56>>

    for {usual, odd} <- [{nil, false}, {1, 1.0}, {0.0, negative_zero}, {[0.0], [negative_zero]}, {[:a], {:a, 1}}] do
      items = for number <- 1..600, do: %{id: number, kind: :row, value: if(number == 500, do: odd, else: usual)}

      assert inspect(Enum.to_list(Beamline.stream(Orders, :echo, [items])), limit: :infinity) ==
               inspect(items, limit: :infinity)
    end
  end

  test "structs get their defaults, whether or not they share a frame" do
    reply = {:struct, Fixture.Order, id: :integer}
    method = %{subject: :service, target: Orders, mode: :stream, parameters: [items: :any], reply: reply}

    [_codecs, {module, _code}] =
      Code.compile_string("""
      defmodule Beamline.ReplicaTest.Generated do
        def echo(items), do: Beamline.Generated.call(beamline_method(:echo), [items], [])
        @before_compile Beamline.Generated
        @beamline_v1 #{inspect(%{echo: method})}
      end
      """)

    for count <- [1, 100] do
      items = for id <- 1..count, do: %{__struct__: Fixture.Order, id: id}
      assert Enum.to_list(module.echo(items)) == for(id <- 1..count, do: %Fixture.Order{id: id})
    end
  end

  test "a list or a range is read lazily, and keeps the order of its small and large items" do
    items = Enum.flat_map([1, 20_000, 100, 70_000, 3], &List.duplicate(:binary.copy("x", &1), 200))
    assert Enum.to_list(Beamline.stream(Orders, :echo, [items])) == items
    assert Enum.take(Beamline.stream(Orders, :echo, [1..(2 ** 50)]), 5000) == Enum.to_list(1..5000)
  end

  test "items before a pause arrive without it", %{me: me} do
    reader = Task.async(fn -> Enum.each(Beamline.stream(Orders, :bursts, [me]), &send(me, {:read, &1})) end)

    for length <- [1, 3, 100, 5000, 1] do
      assert_receive {:started, worker}
      send(worker, :finish)
      for _ <- 1..length, do: assert_receive({:read, ^length})
    end

    Task.await(reader, :infinity)
  end

  @tag options: [limits: [wait: [running: 1, queued: 1]], cancellable: [wait: 1]]
  test "queues calls up to the limit", %{me: me} do
    first = spawn(fn -> call(:wait, [me]) end)
    assert_receive {:started, _worker}

    for _ <- 1..2,
        do: spawn(fn -> send(me, {:result, try(do: call(:wait, [me]), catch: (:exit, reason -> reason))}) end)

    assert_receive {:result, {:overloaded, {Orders, :wait, 1}}}
    refute_received {:started, _}
    Process.exit(first, :kill)
    assert_receive {:started, worker}
    send(worker, :finish)
    assert_receive {:result, :finished}
  end

  test "finishes its calls when it stops, and later calls wait for its successor", %{me: me} do
    running = Task.async(fn -> call(:wait, [me]) end)
    assert_receive {:started, worker}

    spawn_link(fn ->
      wait_until(fn -> Service.replicas(Orders) == [] end)
      send(worker, :finish)
    end)

    stop_supervised!({Replica, Orders})
    assert Task.await(running, :infinity) == :finished
    waiting = Task.async(fn -> call(:echo, [1]) end)
    start_replica([])
    assert Task.await(waiting, :infinity) == 1
  end

  test "survives a crash of the scope" do
    scope = Process.whereis(:beamline_services)
    Process.exit(scope, :kill)
    wait_until(fn -> Process.whereis(:beamline_services) not in [nil, scope] end)
    assert call(:echo, [1]) == 1
  end

  test "rejects options that cannot work" do
    for {options, message} <- [
          {[functions: [echo: 2]], ~r/cannot offer {:echo, 2}/},
          {[functions: [echo: 1], idempotent: [half: 1]], ~r/not in :functions/},
          {[functions: [echo: 1], cancellable: [half: 1]], ~r/as cancellable: it is not in :functions/},
          {[functions: [echo: 1], limits: [half: [running: 1]]], ~r/not in :functions/},
          {[functions: [echo: 1], limits: [echo: 8]], ~r/use \[running: 8, queued: 100\]/}
        ] do
      assert_raise ArgumentError, message, fn -> Replica.start_link([module: Orders] ++ options) end
    end
  end

  test "emits spans if the application has telemetry" do
    Process.register(self(), :span_observer)

    # This stands in for the two functions of the package that Beamline uses.
    defmodule :telemetry do
      def execute(event, _measurements, metadata), do: send(:span_observer, {event, metadata})

      def span(event, _metadata, work) do
        {result, metadata} = work.()
        execute(event ++ [:stop], %{}, metadata)
        result
      end
    end

    on_exit(fn -> :code.delete(:telemetry) end)
    stop_supervised!(Orders)
    stop_supervised!({Replica, Orders})
    start_replica([])
    start_supervised!({Service, name: Orders, timeout: 30_000})
    assert Enum.to_list(Beamline.stream(Orders, :echo, [[1, 2]])) == [1, 2]
    assert call(:half, [2]) == 1

    for {event, function} <- [stream: :echo, serve: :echo, call: :half, serve: :half] do
      assert_received {[:beamline, ^event, :stop], %{name: Orders, function: ^function, arity: 1}}
    end
  end
end
