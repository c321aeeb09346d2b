defmodule Beamline.SubscriptionTest do
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.{Entity, Error, Event, EventPages, Instances, Replica, Service}
  alias Beamline.Subscription.{Pacing, Readers, RecentEvents}

  # It answers like a host of stored entities, with whatever the test sends it.
  defmodule Host do
    def call(_id, {:beamline_stored_v1, {:events, cursor, :terms}}) do
      send(Beamline.SubscriptionTest, {:asked, cursor, self()})
      receive do: ({:answer, answer} -> answer)
    end

    def call(_id, {:beamline_stored_v1, {:many_events, cursor, :terms, count}}) do
      send(Beamline.SubscriptionTest, {:asked, {cursor, count}, self()})
      receive do: ({:answer, answer} -> answer)
    end
  end

  defmodule OtherHost do
    def call(_id, _request), do: {:error, :expired}
  end

  setup do
    Process.register(self(), __MODULE__)
    Process.flag(:trap_exit, true)
    start_supervised!({Replica, module: Host, functions: [call: 2], cancellable: [call: 2], shutdown: :brutal_kill})
    start_supervised!({Service, name: Host})
    Process.put(:id, System.unique_integer())
    :ok
  end

  defp events(numbers), do: for(number <- numbers, do: %{number: number, cursor: "#{number}-a", name: "N", data: nil})

  # A request that has waited for two seconds is cancelled, and sent again.
  defp answer(cursor, answer) do
    assert_receive {:asked, ^cursor, worker}
    if Process.alive?(worker), do: send(worker, {:answer, answer}), else: answer(cursor, answer)
  end

  # Returns a process that only reads its mailbox for `take/2`, once its subscription waits for events.
  defp subscribe(position) do
    test = self()
    id = Process.get(:id)

    subscriber =
      spawn_link(fn ->
        send(test, Entity.subscribe(Host, id, after: position))
        serve(test)
      end)

    assert_receive {:ok, subscription}
    Process.put(subscriber, subscription)
    await_question(subscriber)
    subscriber
  end

  defp serve(test) do
    receive do
      {:take, count} ->
        send(test, {self(), for(_ <- 1..count, do: receive(do: (%Event{} = event -> event)))})
        serve(test)

      :stop ->
        :ok
    end
  end

  defp take(subscriber, numbers) do
    send(subscriber, {:take, Enum.count(numbers)})
    assert_receive {^subscriber, events}
    assert Enum.map(events, &{&1.number, &1.subscription}) == Enum.map(numbers, &{&1, Process.get(subscriber)})
  end

  defp await_question(subscriber) do
    wait_until(fn ->
      info = Process.info(Process.get(subscriber), [:status, :current_function])
      match?([status: :waiting, current_function: {Beamline.Subscription, _name, _arity}], info)
    end)
  end

  defp reader, do: Readers.ensure_started({Host, %{kind: Host, events: []}, to_string(Process.get(:id))})
  defp spin, do: spin()
  defp queued(pid), do: elem(Process.info(pid, :message_queue_len), 1)

  test "one answer serves all that have caught up, also one that came with a bare number" do
    subscribers = for _ <- 1..20, do: subscribe(0)
    answer("0", {:ok, []})
    answer("0", {:ok, events(1..2)})
    Enum.each(subscribers, &take(&1, 1..2))
    Enum.each(subscribers, &await_question/1)
    subscribers = [subscribe(2), subscribe("2-a") | subscribers]
    answer("2-a", {:ok, events(3..3)})
    Enum.each(subscribers, &take(&1, 3..3))
  end

  test "pages only grow for a lone subscription" do
    subscribers = [subscribe(0), subscribe(0)]
    answer("0", {:ok, events(1..64)})
    Enum.each(subscribers, &take(&1, 1..64))
    assert_receive {:asked, "64-a", _worker}
  end

  test "a quick reader asks for more, and a slow one for an ordinary page" do
    page = fn place -> Task.async(fn -> EventPages.next(place, {Host, "1"}, :terms, []) end) end
    # A time in the future makes the reader quick, however slow the machine is.
    quick = &%{&1 | arrived: &1.arrived + 600_000}

    task = page.(EventPages.start(0))
    answer("0", {:ok, events(1..64)})
    {_events, place} = Task.await(task, :infinity)
    task = page.(quick.(place))
    answer({"64-a", 128}, {:ok, events(65..192)})
    {_events, place} = Task.await(task, :infinity)
    task = page.(quick.(place))
    answer({"192-a", 256}, {:ok, events(193..256)})
    {events, place} = Task.await(task, :infinity)
    assert events == events(193..256)

    task = page.(%{place | arrived: place.arrived - 1000})
    answer("256-a", {:ok, for(event <- events(257..320), do: %{event | data: :binary.copy("x", 5000)})})
    assert {_events, %{size: 64}} = Task.await(task, :infinity)
  end

  test "a subscription that was busy for a moment needs no request" do
    [busy, other] = [subscribe(0), subscribe(0)]
    :erlang.suspend_process(Process.get(busy))
    answer("0", {:ok, events(1..1)})
    answer("1-a", {:ok, events(2..2)})
    take(other, 1..2)
    :erlang.resume_process(Process.get(busy))
    take(busy, 1..2)
  end

  test "a slow subscriber holds up nobody, collects nothing, and catches up from the store" do
    [slow, fast] = [subscribe("0-a"), subscribe("0-a")]

    for last <- [0, 60, 120, 180] do
      answer("#{last}-a", {:ok, events((last + 1)..(last + 60))})
      take(fast, (last + 1)..(last + 60))
      wait_until(fn -> queued(slow) == min(last + 60, 100) end)
    end

    assert queued(Process.get(slow)) == 0
    take(slow, 1..120)
    answer("240-a", {:ok, events(241..241)})
    take(fast, 241..241)
    answer("120-a", {:ok, events(121..180)})
    take(slow, 121..180)
  end

  test "a new subscriber gets no erased event from the reader, and its gap ends no other" do
    first = subscribe(0)
    answer("0", {:ok, events(1..2)})
    take(first, 1..2)
    late = subscribe("1-a")
    answer("1-a", {:error, :expired})
    assert_receive {:EXIT, ^late, %Error{reason: {:entity, :expired, _message}}}
    answer("2-a", {:ok, events(3..3)})
    take(first, 3..3)
  end

  test "a restore ends only the subscriptions whose cursor the host has rejected" do
    lost = subscribe(0)
    answer("0", {:ok, events(1..1)})
    take(lost, 1..1)
    await_question(lost)
    [bare, other_tag] = [subscribe(1), subscribe("1-b")]
    answer("1-a", {:error, :restored})
    assert_receive {:EXIT, ^lost, %Error{reason: {:entity, :restored, _message}}}
    for cursor <- ["1", "1-b"], do: answer(cursor, {:ok, events(2..2)})
    Enum.each([bare, other_tag], &take(&1, 2..2))
  end

  test "a gap does not count for a subscription that is younger than the request" do
    early = subscribe(5)
    :sys.get_state(reader())
    late = subscribe(5)
    answer("5", {:error, :restored})
    assert_receive {:EXIT, ^early, %Error{}}
    answer("5", {:ok, events(6..6)})
    take(late, 6..6)
  end

  test "subscriptions outlive their reader, its registry and the client" do
    subscribers = [subscribe("0-a"), subscribe("0-a")]

    for {victim, last} <- Enum.with_index([:reader, Readers, Host]) do
      cursor = "#{last}-a"
      assert_receive {:asked, ^cursor, worker}
      Process.exit(if(victim == :reader, do: reader(), else: Process.whereis(victim)), :kill)
      wait_until(fn -> not Process.alive?(worker) end)
      answer(cursor, {:ok, events([last + 1])})
      Enum.each(subscribers, &take(&1, [last + 1]))
    end
  end

  test "the reader and its request end with the last subscription" do
    first = subscribe(0)
    {:ok, own} = Entity.subscribe(Host, Process.get(:id))
    send(first, :stop)
    wait_until(fn -> not Process.alive?(Process.get(first)) end)

    wait_until(fn ->
      receive do
        {:asked, "0", worker} ->
          send(worker, {:answer, {:ok, events(1..2)}})
          false

        %Event{number: 1} ->
          true
      end
    end)

    assert_receive {:asked, "2-a", worker}
    monitors = Enum.map([reader(), worker], &Process.monitor/1)
    Entity.unsubscribe(own)
    for monitor <- monitors, do: assert_receive({:DOWN, ^monitor, _, _, _})
    refute_received %Event{}
  end

  test "a test's instance has its own reader" do
    subscriber = subscribe(0)
    start_supervised!({Replica, module: OtherHost, functions: [call: 2]})
    start_supervised!({Service, name: OtherHost})
    Instances.assign(self(), Host, OtherHost)
    id = Process.get(:id)
    {:ok, task} = Task.start_link(fn -> Entity.subscribe(Host, id) && Process.sleep(:infinity) end)
    assert_receive {:EXIT, ^task, %Error{reason: {:entity, :expired, _message}}}
    answer("0", {:ok, events(1..1)})
    take(subscriber, 1..1)
  end

  test "on a busy VM, a reader gives way only for the time that it has earned" do
    for _ <- 1..(20 * System.schedulers_online()), do: spawn_link(&spin/0)
    assert Pacing.give_way(0, 64) <= 0
    assert Pacing.give_way(-1000, 64) == -360
  end

  test "the recent events are limited in number, size and age" do
    for {count, data, kept} <- [{3072, nil, 2048}, {6, :binary.copy("x", 600_000), 4}] do
      put = &RecentEvents.put(&2, "#{&1.number - 1}-a", [%{&1 | data: data}], 1)
      recent = Enum.reduce(events(1..count), %RecentEvents{}, put)
      assert RecentEvents.page(recent, "#{count - kept - 1}-a", 0) == []
      assert length(RecentEvents.page(recent, "#{count - kept}-a", 0)) == min(kept, 64)
      assert recent |> RecentEvents.age() |> RecentEvents.age() == %RecentEvents{}
    end
  end
end
