defmodule Beamline.EndingsTest do
  # Each way in which a replica's call or stream can end, next to plain Elixir.
  use ExUnit.Case

  import Beamline.TestHelper

  defmodule Work do
    def run(work), do: work.()
    def run(work, _more), do: work.()
  end

  setup do
    start_supervised!({Beamline.Replica, module: Work, functions: [run: 1, run: 2], idempotent: [run: 2]})
    start_supervised!({Beamline.Service, name: Work, timeout: 30_000})
    %{me: self()}
  end

  defp outcome(work) do
    work.()
  catch
    kind, reason -> {kind, reason}
  end

  test "a linked process ends with the call, as under erpc", %{me: me} do
    for ending <- [fn -> [] end, fn -> raise "no" end, fn -> throw(1) end, fn -> exit(:normal) end],
        call <- [
          &:erpc.call(node(), Work, :run, [&1], 30_000),
          &Beamline.call(Work, :run, [&1]),
          &Stream.run(Beamline.stream(Work, :run, [&1]))
        ] do
      work = fn ->
        send(me, Agent.start_link(fn -> 0 end))
        ending.()
      end

      outcome(fn -> call.(work) end)
      assert_receive {:ok, agent}
      wait_until(fn -> not Process.alive?(agent) end)
    end
  end

  test "an exit signal fails the call, whatever its reason" do
    for reason <- [:normal, :shutdown, :broken] do
      assert catch_exit(Beamline.call(Work, :run, [fn -> Process.exit(self(), reason) end])) == reason
    end
  end

  test "a stream runs its cleanup when its reader halts, raises or exits, or its client stops", %{me: me} do
    numbers = fn -> Stream.resource(fn -> 1 end, &{[&1], &1 + 1}, fn _ -> send(me, :closed) end) end

    for read <- [
          &Enum.take(&1, 1),
          &Enum.each(&1, fn _ -> raise "no" end),
          &spawn(fn -> Enum.each(&1, fn _ -> Process.exit(self(), :kill) end) end),
          &Enum.each(&1, fn _ -> stop_supervised(Work) end)
        ] do
      outcome(fn -> read.(Beamline.stream(Work, :run, [numbers])) end)
      assert_receive :closed
    end
  end

  test "a halted stream that is stuck is killed" do
    stuck = fn -> Stream.concat([self()], Stream.timer(1_000_000)) end
    [worker] = Enum.take(Beamline.stream(Work, :run, [stuck]), 1)
    wait_until(fn -> not Process.alive?(worker) end)
  end

  test "a stream's function can return an error" do
    assert catch_error(Stream.run(Beamline.stream(Work, :run, [fn -> {:error, :gone} end]))) == {:error, :gone}
  end

  test "a function that passes on a refusal does not look refused" do
    start_supervised!({Beamline.Service, name: Nowhere, timeout: 1})
    nested = fn -> Beamline.call(Nowhere, :f, []) end
    assert catch_exit(Beamline.call(Work, :run, [nested])) == {{:no_replica, {Nowhere, :f, 0}}, {Work, :run, 1}}
  end

  test "one arity of a name can be idempotent" do
    runs = :atomics.new(1, [])

    kill_session_once = fn ->
      {:links, [session]} = Process.info(self(), :links)
      if :atomics.add_get(runs, 1, 1) == 1, do: Process.exit(session, :kill), else: :repeated
    end

    assert Beamline.call(Work, :run, [kill_session_once, 2]) == :repeated
    :atomics.put(runs, 1, 0)
    assert {{:replica_down, _}, _} = catch_exit(Stream.run(Beamline.stream(Work, :run, [kill_session_once])))
  end
end
