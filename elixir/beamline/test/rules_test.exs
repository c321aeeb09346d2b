defmodule Beamline.RulesTest do
  # The tables in `rules`, which the Rust client also follows.
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.{Frame, Service}
  alias Beamline.Service.{Choice, Failures}

  defp rows(name) do
    for line <- String.split(File.read!("#{__DIR__}/rules/#{name}.txt"), "\n", trim: true),
        not String.starts_with?(line, "#"),
        do: for(cell <- String.split(line, "|"), do: String.split(cell))
  end

  defp pairs(words) do
    for word <- words, [key, value] = String.split(word, "="), do: {String.to_atom(key), String.to_integer(value)}
  end

  test "choice" do
    for row <- rows("choice") do
      [first, second, [expected]] = row
      links = [%{name: "first", load: load_after(pairs(first))}, %{name: "second", load: load_after(pairs(second))}]
      chosen = for _ <- 1..100, uniq: true, do: Choice.less_busy(links, 0).name
      assert {row, if(length(chosen) == 2, do: "either", else: hd(chosen))} == {row, expected}
    end
  end

  # The history ends at time 0.
  defp load_after(history) do
    load = Choice.new_load()
    start = -1000 * Enum.sum(Keyword.get_values(history, :wait))
    steps = for {what, count} <- history, _ <- 1..count, do: what
    {_now, failures, _samples} = Enum.reduce(steps, {start, %Failures{}, {0, 0, 0}}, &step(&1, &2, load))
    Choice.put_failures(load, failures)
    Choice.put_calls(load, history[:busy] || 0)
    load
  end

  defp step(:busy, state, _load), do: state
  defp step(:wait, {now, failures, samples}, _load), do: {now + 1000, failures, samples}
  defp step(:fail, {now, failures, samples}, _load), do: {now, Failures.record(failures, true, now), samples}

  defp step(speed, {now, failures, samples}, load) do
    duration = if speed == :slow, do: 200_000, else: 1000
    {now, Failures.record(failures, false, now), Choice.record(load, samples, duration, now)}
  end

  test "retries" do
    for row <- rows("retries") do
      [[kind | options], answers, [attempts], [expected]] = row
      {marks, options} = Keyword.split(pairs(options), [:marked, :elixir_marked])
      count = :atomics.new(1, [])
      next = fn -> Enum.at(answers, :atomics.add_get(count, 1, 1) - 1) end
      name = start_service(for(_ <- answers, do: next), marks, options)
      assert {row, result(kind, name), :atomics.get(count, 1)} == {row, expected, String.to_integer(attempts)}
      stop_supervised!(name)
    end
  end

  for answer <- ~w(raise error overloaded) do
    test "a replica that answers #{answer} at once gets under a tenth of the calls" do
      count = :counters.new(1, [])
      broken = fn -> with :ok <- :counters.add(count, 1, 1), do: unquote(answer) end
      name = start_service([broken, fn -> with :ok <- Process.sleep(2), do: "ok" end], [], [])
      for _ <- 1..200, do: result("call", name)
      assert :counters.get(count, 1) in 5..19
    end
  end

  defp result(kind, name) do
    if kind == "call", do: Beamline.call(name, :f, []), else: Stream.run(Beamline.stream(name, :f, []))
    "ok"
  catch
    :error, :undef -> "not_understood"
    :error, {:error, :broken} -> "raised"
    :exit, {{reason, _node}, _location} -> "#{reason}"
    :exit, {reason, _location} -> "#{reason}"
  end

  defp start_service(replicas, marks, options) do
    name = :"scripted#{System.unique_integer([:positive])}"
    start_supervised!({Service, [name: name, timeout: 30_000] ++ options})

    description =
      case marks do
        [elixir_marked: arity] -> %{idempotent: [], idempotent_without_sink: [f: arity]}
        _ -> %{idempotent: for({:marked, arity} <- marks, do: {:f, arity})}
      end

    for next <- replicas, do: :pg.join(:beamline_services, name, spawn_link(fn -> open(description, next) end))
    wait_until(fn -> length(Service.replicas(name)) == length(replicas) end)
    name
  end

  defp open(description, next) do
    assert_receive {:beamline_open, 1, client}
    send(client, {:beamline_session, 1, self(), 7})
    send(client, {7, Frame.encode(:ready, 0, description)})
    serve(client, next)
  end

  defp serve(client, next) do
    {frames, _buffer} = receive do: ({7, batch} -> Frame.decode(Frame.empty_buffer(), batch))

    for {kind, id, _payload} <- frames, kind in [:call, :stream, :probe] do
      {kind, term} = if kind == :probe, do: {:probe, nil}, else: answer(next.())
      send(client, {7, Frame.encode(kind, id, term)})
    end

    serve(client, next)
  end

  defp answer("ok"), do: {:return, :ok}
  defp answer("error"), do: {:return, {:error, :broken}}
  defp answer("raise"), do: {:raise, {:error, {:error, :broken}, []}}
  defp answer("lost"), do: exit(:normal)
  defp answer("frozen"), do: Process.sleep(:infinity)
  defp answer(why), do: {:refused, {String.to_atom(why), {:error, :undef, []}}}
end
