defmodule Beamline.OverloadTest do
  use ExUnit.Case

  alias Beamline.{Deadline, Frame, Replica, Service}
  alias Beamline.Replica.Overload

  defmodule Desk do
    def work(counter, milliseconds) do
      :counters.add(counter, 1, 1)
      Process.sleep(milliseconds)
    end

    def time_left, do: Deadline.limit(:infinity)
    def relay, do: Beamline.call(Desk, :time_left, [], timeout: 600_000)
  end

  defp start_desk do
    functions = [work: 2, time_left: 0, relay: 0]
    start_supervised!({Replica, module: Desk, functions: functions, limits: [work: [running: 1, queued: 1000]]})
    start_supervised!({Service, name: Desk, timeout: 30_000})
  end

  # Offers five times the capacity until a call is refused. Without the rule, all calls would time out.
  defp flood_until_refused(call) do
    test = self()
    spawn_link(fn -> with {:error, %{kind: :overloaded}} <- call.(), do: send(test, :refused) end)

    receive do
      :refused -> :ok
    after
      10 -> flood_until_refused(call)
    end
  end

  test "a replica refuses calls that cannot finish in time, and recovers" do
    start_desk()
    counter = :counters.new(1, [])
    flood_until_refused(fn -> Beamline.call(Desk, :work, [counter, 50], timeout: 300, on_failure: :return) end)
    assert :counters.get(counter, 1) > 3
    assert Beamline.call(Desk, :work, [counter, 0]) == :ok
  end

  test "a program refuses calls that cannot finish in time, and recovers" do
    start_supervised!({Beamline, name: Fixture, program: Beamline.TestHelper.fixture(), timeout: 30_000})
    flood_until_refused(fn -> Beamline.call(Fixture, :sleep_in_turn, [50], timeout: 300, on_failure: :return) end)
    assert Beamline.call(Fixture, :sleep_in_turn, [0]) == 0
  end

  test "a replica's function passes on the time that it has left" do
    start_desk()
    assert Beamline.call(Desk, :relay, [], timeout: 20_000) <= 20_002
    assert Beamline.call(Desk, :relay, [], timeout: :infinity) > 500_000
  end

  test "an older program gets its calls without hints" do
    for size <- [0, 2000, 100_000], time <- [0, 5000, :infinity] do
      term = Frame.term({:echo, [:binary.copy("x", size)]})
      plain = IO.iodata_to_binary(Frame.wrap(:call, 7, term))
      frame = Frame.program_call(7, time, term)
      assert IO.iodata_length(frame) == byte_size(plain) + if(time == :infinity, do: 0, else: 5)
      assert IO.iodata_to_binary(Frame.drop_hint(frame)) == plain
    end
  end

  test "the rule follows the table that it shares with Rust's" do
    for line <- String.split(File.read!("#{__DIR__}/rules/overload.txt"), "\n", trim: true),
        not String.starts_with?(line, "#") do
      [queue, loads, expected] = String.split(line, "|")
      results = simulate(settings(queue), Enum.map(String.split(loads, ";"), &settings/1))

      for condition <- String.split(expected) do
        [name, sign, bound] = String.split(condition, ~r/[<=>]/, include_captures: true)
        compare = %{"<" => &</2, "=" => &==/2, ">" => &>/2}[sign]
        assert compare.(results[name], String.to_integer(bound)), "#{line}: #{inspect(results)}"
      end
    end
  end

  defp settings(text) do
    for word <- String.split(text), [key, value] = String.split(word, "="), into: %{} do
      {String.to_atom(key), String.to_integer(value)}
    end
  end

  # Returns the results of the last load.
  defp simulate(options, loads) do
    queue = %{rule: %Overload{}, running: 0, waiting: [], events: :gb_trees.empty(), outcomes: [], now: 0}
    calls = for {load, number} <- Enum.with_index(loads, 1), call <- calls(load), do: Map.put(call, :load, number)
    queue = calls |> Enum.reduce(Map.merge(options, queue), &schedule(&2, &1.arrived, {:arrival, &1})) |> run()
    outcomes = for {load, outcome} <- queue.outcomes, load == length(loads), do: outcome
    replies = Enum.sort(Enum.filter(outcomes, &is_integer/1))

    %{
      "refused" => Enum.count(outcomes, &(&1 == :refused)),
      "failed" => length(outcomes) - length(replies),
      "goodput" => div(100 * length(replies), div(queue.now * queue.slots, 1000 * List.last(loads).takes)),
      "median" => Enum.at(replies, div(length(replies), 2))
    }
  end

  defp calls(load) do
    time = &(1000 * Map.get(load, &1, 0))
    seeds = Stream.iterate(48_271, &rem(&1 * 48_271, 2_147_483_647))

    for {number, seed} <- Enum.zip(0..(load.count - 1), seeds) do
      factor = if load[:random], do: -:math.log(seed / 2_147_483_647), else: 1
      arrived = time.(:at) + number * time.(:every)

      %{
        arrived: arrived,
        deadline: arrived + time.(:timeout),
        takes: trunc(time.(:takes) * factor),
        until: time.(:until)
      }
    end
  end

  defp schedule(queue, time, event),
    do: %{queue | events: :gb_trees.insert({time, System.unique_integer([:monotonic])}, event, queue.events)}

  defp run(queue) do
    if :gb_trees.is_empty(queue.events) do
      queue
    else
      {{now, _number}, event, events} = :gb_trees.take_smallest(queue.events)
      %{queue | events: events, now: now} |> handle(event) |> fill() |> run()
    end
  end

  defp handle(queue, {:arrival, call}), do: %{queue | waiting: queue.waiting ++ [call]}

  defp handle(%{now: now} = queue, {:end, call, started, ending}) do
    rule = if started, do: Overload.record(queue.rule, call, started, now, ending), else: queue.rule
    outcome = if ending == :finished and now <= call.deadline, do: div(now - call.arrived, 1000), else: :late
    answer(%{queue | rule: rule, running: queue.running - 1}, call, outcome)
  end

  defp fill(%{waiting: [call | waiting]} = queue) when queue.running < queue.slots,
    do: %{queue | waiting: waiting} |> take(call) |> fill()

  defp fill(queue), do: queue

  defp take(queue, call) when queue.now >= call.deadline, do: answer(queue, call, :late)

  defp take(%{waiting: waiting, now: now} = queue, call) do
    latest = waiting |> Enum.map(& &1.deadline) |> Enum.max(fn -> nil end)
    backlog = %{latest_deadline: latest, calls: length(waiting), slots: queue.slots}

    case Overload.watches?(queue.rule, call, now) && Overload.judge(queue.rule, call, now, backlog) do
      false -> start(queue, call, nil)
      {:run, rule} -> start(%{queue | rule: rule}, call, now)
      {:refuse, rule} -> answer(%{queue | rule: rule}, call, :refused)
    end
  end

  defp start(queue, call, started) do
    queue = %{queue | running: queue.running + 1}

    if queue[:cancels] && queue.now + call.takes > call.deadline,
      do: schedule(queue, call.deadline, {:end, call, started, :cancelled}),
      else: schedule(queue, queue.now + call.takes, {:end, call, started, :finished})
  end

  defp answer(%{now: now} = queue, call, outcome) do
    queue = %{queue | outcomes: [{call.load, outcome} | queue.outcomes]}
    again = %{call | arrived: now, deadline: now + call.deadline - call.arrived}
    if now < call.until, do: schedule(queue, now, {:arrival, again}), else: queue
  end
end
