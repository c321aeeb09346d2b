defmodule Beamline.ForwarderTest do
  use ExUnit.Case, async: true

  import Beamline.TestHelper

  alias Beamline.Replica.{Forwarder, Journal, Pace}
  alias Beamline.Table

  # The test is both the worker and the session.
  test "held items follow a frame that was on its way when the timer fired" do
    pace = Pace.new()
    {forwarder, journal} = Forwarder.start(%{session: self(), id: 7, pace: pace}, %{beamline_sink: 7})
    Journal.put(journal, 0, 2, :held)
    Pace.hold(pace)
    send(forwarder, {:list, 0, 1, Table.encode_reversed([:first], false)})
    wait_until(fn -> Pace.read(pace) == :direct end)
    send(forwarder, {:list, 1, 2, Table.encode_reversed([:late], false)})

    for item <- [:first, :late, :held] do
      assert_receive {:produced, 7, :items, 1, term}
      assert term |> IO.iodata_to_binary() |> :erlang.binary_to_term() |> Table.to_list() == [item]
    end
  end
end
