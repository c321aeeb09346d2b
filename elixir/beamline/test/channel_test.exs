defmodule Beamline.ChannelTest do
  use ExUnit.Case, async: true

  alias Beamline.Channel

  setup do
    channel = Channel.push(%Channel{peer: self(), token: 7}, 1, "frame")
    {:noreply, state, 0} = Channel.continue(%{channel: channel})
    state
  end

  test "a batch waits once for each other call, and at most 16 times", %{channel: channel} do
    channel = %{channel | due_at: channel.due_at + 60_000_000}

    for {other_calls, yields} <- [{0, 0}, {3, 3}, {1000, 16}] do
      waiting = Enum.reduce(1..yields//1, channel, fn _, channel -> Channel.flush_soon(channel, other_calls) end)
      Channel.flush_if_due(waiting)
      refute_received {7, _batch}
      Channel.flush_soon(waiting, other_calls)
      assert_received {7, "frame"}
    end
  end

  test "neither other calls nor incoming messages hold back a batch that is due", %{channel: channel} do
    Process.sleep(2)
    {:noreply, %{channel: channel}, 0} = Channel.continue(%{channel: channel})
    Channel.flush_soon(channel, 1000)
    assert_received {7, "frame"}
    Channel.flush_if_due(channel)
    assert_received {7, "frame"}
  end
end
