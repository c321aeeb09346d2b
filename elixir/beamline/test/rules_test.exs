defmodule Beamline.RulesTest do
  # The tables in `rules`, which the Rust client also follows.
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.{Frame, Service, Window}
  alias Beamline.Service.{Choice, Distance, Failures, Headroom, RoundTrip, Survey}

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

  test "window" do
    for [history, [expected]] <- rows("window") do
      %{window: window} = Enum.reduce(pairs(history), %{window: Window.new(0, 0), now: 0, size: 0, gap: 0}, &read/2)
      assert {history, "#{window.size}"} == {history, expected}
    end
  end

  defp read({:first, time}, reader), do: %{reader | window: Window.new(0, time), now: time}
  defp read({setting, value}, reader) when setting in [:size, :gap], do: %{reader | setting => value}
  defp read({_how, 0}, reader), do: reader

  defp read({how, count}, reader) do
    now = reader.now + reader.gap
    window = if how == :await, do: Window.record_wait(reader.window), else: reader.window
    {_demand, window} = window |> Window.record_frame(reader.size) |> Window.record_items(1, fn -> now end)
    read({how, count - 1}, %{reader | window: window, now: now})
  end

  test "round trip" do
    for [history, [expected]] <- rows("round_trip") do
      steps = for {what, count} <- pairs(history), _ <- 1..count, do: what
      {_now, round_trip} = Enum.reduce(steps, {0, %RoundTrip{}}, &probe/2)
      estimate = RoundTrip.estimate(round_trip)
      assert {history, if(estimate, do: "#{div(estimate, 1000)}", else: "unknown")} == {history, expected}
    end
  end

  defp probe(:send, {now, round_trip}), do: {now, RoundTrip.probe_sent(round_trip, now)}
  defp probe(:answer, {now, round_trip}), do: {now, RoundTrip.probe_answered(round_trip, now)}
  defp probe(:wait, {now, round_trip}), do: {now + 1000, round_trip}

  defp probe(speed, state) do
    {now, round_trip} = probe(:send, state)
    probe(:answer, {now + if(speed == :slow, do: 200_000, else: 1000), round_trip})
  end

  test "distance" do
    for [words, usual, trial] <- rows("distance"), {trial?, expected} <- [{false, usual}, {true, trial}] do
      histories = for history <- String.split(Enum.join(words, " "), ","), do: pairs(String.split(history))
      links = for {history, number} <- Enum.with_index(histories, 1), do: link_after(history, "#{number}")
      chosen = for _ <- 1..200, uniq: true, do: Distance.choose(links, 0, fn -> trial? end).name
      assert {words, Enum.sort(chosen)} == {words, expected}
    end
  end

  # The history is played once to find its length, and again so that it ends at time 0.
  defp link_after(history, name), do: play(history, name, -play(history, name, 0).now)

  defp play(history, name, start) do
    link = %{name: name, round_trip: nil, load: Headroom.new_load()}
    link = Map.merge(link, %{now: start, duration: 1000, samples: {0, 0, 0}, recorded: %Headroom{}, survey: %Survey{}})
    link = Enum.reduce(history, link, &event/2)
    Headroom.put_survey(link.load, Survey.tick(link.survey, link.now), link.now)
    link
  end

  defp event({:away, time}, link), do: %{link | round_trip: 1000 * time}
  defp event({:takes, time}, link), do: %{link | duration: 1000 * time}
  defp event({:wait, time}, link), do: %{link | now: link.now + 1000 * time}
  defp event({:busy, calls}, link), do: tap(link, &Choice.put_calls(&1.load, calls))
  defp event({:rejected, ahead}, link), do: tap(link, &Headroom.record_rejection(&1.load, ahead, &1.now))
  defp event({:streams, count}, link), do: tap(link, &Headroom.put_streams(&1.load, count))
  defp event({:start, count}, link), do: tap(link, &for(_ <- 1..count, do: Headroom.record_start(&1.load, &1.now)))
  defp event({what, count}, link), do: Enum.reduce(0..(count - 1), link, &call(what, &1, &2))

  defp call(:batch, _index, link),
    do: %{link | survey: Survey.record_start(link.survey, System.unique_integer(), link.now)}

  defp call(:hung, index, link), do: call(:batch, index, %{link | now: link.now + 150_000})

  defp call(:sampled, _index, link) do
    id = System.unique_integer()
    started = link.now + 150_000
    now = started + link.duration
    %{link | now: now, survey: link.survey |> Survey.record_start(id, started) |> Survey.record_end(id, now)}
  end

  defp call(:fail, _index, link),
    do: %{link | recorded: Headroom.record_outcome(link.recorded, link.load, true, link.now)}

  defp call(what, index, link) do
    now = if index == 0 or what != :together, do: link.now + link.duration, else: link.now
    taken = if what == :queued, do: link.duration * (index + 1), else: link.duration

    Headroom.record_progress(link.load)

    recorded =
      link.recorded
      |> Headroom.record_reply(taken, if(what == :ok, do: 0, else: index), now)
      |> Headroom.publish(link.load)
      |> Headroom.record_outcome(link.load, false, now)

    %{link | now: now, recorded: recorded, samples: Choice.record(link.load, link.samples, taken, now)}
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

  describe "with a near replica and two that are 150 ms away," do
    test "calls stay near" do
      name = start_regions(fn -> "ok" end)
      for _ <- 1..100, do: Beamline.call(name, :f, [])
      refute_received :far_call
    end

    test "a rejected call goes far without a retry budget" do
      name = start_regions(fn -> "overloaded" end, retry_budget: 0)
      assert result("call", name) == "ok"
      assert_received :far_call
    end

    test "calls leave a replica that fails" do
      name = start_regions(fn -> "raise" end)
      assert for(_ <- 1..6, do: result("call", name)) == ~w(raised raised raised raised raised ok)
    end

    test "calls leave a replica whose functions hang" do
      name = start_regions(fn -> "frozen" end, freeze_time: 600_000)

      wait_until(fn ->
        start_supervised!({Task, fn -> Beamline.call(name, :f, [], timeout: :infinity) end}, id: make_ref())
        receive do: (:far_call -> true), after: (100 -> false)
      end)

      {_version, links} = Service.Pool.links(Beamline.Config.get(name).service, nil)
      assert Choice.calls(Enum.min_by(links, & &1.round_trip).load) < 16
    end

    test "calls leave a replica on which only some hang" do
      count = :atomics.new(1, [])
      name = start_regions(fn -> if rem(:atomics.add_get(count, 1, 1), 3) == 0, do: "hangs", else: "ok" end)

      # Within 10 s, the near replica would have 33 calls that hang.
      assert Enum.any?(1..100, fn _ ->
               start_supervised!({Task, fn -> Beamline.call(name, :f, [], timeout: :infinity) end}, id: make_ref())
               receive do: (:far_call -> true), after: (100 -> false)
             end)
    end

    test "calls leave a replica that has become slow" do
      slow? = :atomics.new(1, [])
      name = start_regions(fn -> with :ok <- Process.sleep(400 * :atomics.get(slow?, 1)), do: "ok" end)
      :atomics.put(slow?, 1, 1)
      for _ <- 1..4, do: Beamline.call(name, :f, [])
      assert_received :far_call
    end
  end

  defp start_regions(near, options \\ []) do
    test = self()
    name = start_service([near], [], options)
    far = fn -> with :far_call <- send(test, :far_call), do: "ok" end
    for _ <- 1..2, do: :pg.join(:beamline_services, name, spawn_link(fn -> open(%{idempotent: []}, far, 150) end))

    wait_until(fn ->
      {_version, links} = Service.Pool.links(Beamline.Config.get(name).service, nil)
      times = Enum.sort(for link <- links, link.round_trip != nil, do: link.round_trip)
      match?([near, _, far] when near < 50_000 and far < 200_000, times)
    end)

    name
  end

  test "idle links share their probes, and all notice that their node has frozen" do
    names = for _ <- 1..5, do: start_service([fn -> "ok" end], [], freeze_time: 600)
    services = for name <- names, do: Beamline.Config.get(name).service
    links = for service <- services, link <- elem(Service.Pool.links(service, nil), 1), do: link.pid
    resting = fn -> Enum.count(links, &(:sys.get_state(&1).linger_ticks == nil)) end
    wait_until(fn -> resting.() >= 4 and not Enum.any?(services, &:sys.get_state(&1.pool).ticking?) end)

    replicas = Enum.flat_map(names, &:pg.get_members(:beamline_services, &1))
    Enum.each(replicas, &:erlang.suspend_process/1)
    wait_until(fn -> Enum.flat_map(names, &Service.replicas/1) == [] end)
    Enum.each(replicas, &:erlang.resume_process/1)
    wait_until(fn -> length(Enum.flat_map(names, &Service.replicas/1)) == 5 and resting.() >= 4 end)
  end

  test "an idle link rests again as soon as its probe is answered" do
    name = start_service([fn -> "ok" end], [], freeze_time: 600)
    {_version, [%{pid: link}]} = Service.Pool.links(Beamline.Config.get(name).service, nil)
    wait_until(fn -> :sys.get_state(link).linger_ticks == nil end)
    :erlang.trace(link, true, [:receive])

    next_event = fn ->
      receive do
        {:trace, ^link, :receive, :tick} -> :tick
        {:trace, ^link, :receive, {:probe_node, _others}} -> :turn
      after
        5000 -> flunk("the link got no turn")
      end
    end

    # On a busy machine, an answer can come after the tick.
    events = next_event |> Stream.repeatedly() |> Stream.take(40) |> Stream.chunk_every(2, 1)
    assert [:turn, :turn] in events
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

  defp open(description, next, delay \\ 0) do
    assert_receive {:beamline_open, _level, client}
    send(client, {:beamline_session, 1, self(), 7})
    send(client, {7, Frame.encode(:ready, 0, description)})
    serve(client, next, delay)
  end

  defp serve(client, next, delay) do
    {frames, _buffer} = receive do: ({7, batch} -> Frame.decode(Frame.empty_buffer(), batch))

    for {kind, id, _payload} <- frames,
        kind in [:call, :stream, :probe],
        {kind, term} <- [if(kind == :probe, do: {:probe, nil}, else: answer(next.()))] do
      reply = {7, Frame.encode(kind, id, term)}
      if delay == 0, do: send(client, reply), else: Process.send_after(client, reply, delay)
    end

    serve(client, next, delay)
  end

  defp answer("ok"), do: {:return, :ok}
  defp answer("error"), do: {:return, {:error, :broken}}
  defp answer("raise"), do: {:raise, {:error, {:error, :broken}, []}}
  defp answer("hangs"), do: :no_reply
  defp answer("lost"), do: exit(:normal)
  defp answer("frozen"), do: Process.sleep(:infinity)
  defp answer(why), do: {:rejected, {String.to_atom(why), {:error, :undef, []}}}
end
