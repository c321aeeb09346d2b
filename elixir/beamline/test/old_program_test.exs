defmodule Beamline.OldProgramTest do
  # `BEAMLINE_OLD_FIXTURE` is the fixture of the last release.
  use ExUnit.Case

  import Beamline.TestHelper

  @moduletag :old_program

  defp start(options) do
    program = System.fetch_env!("BEAMLINE_OLD_FIXTURE")
    start_supervised!({Beamline, Keyword.merge([name: Fixture, program: program, timeout: 30_000], options)})
  end

  test "calls, large binaries, streams, cancellation and restarts work" do
    start([])
    large = :binary.copy("0123456", 3_000_000)
    assert Beamline.call(Fixture, :echo, [large]) == large
    assert Enum.to_list(Beamline.stream(Fixture, :parse, [Enum.join(1..200, " ")])) == Enum.to_list(1..200)
    me = self()
    [first, second] = for _ <- 1..2, do: spawn(fn -> Beamline.call(Fixture, :wait, [me]) end)
    for _ <- 1..2, do: assert_receive(:started)
    Process.exit(first, :kill)
    assert_receive :stopped

    ref = Process.monitor(second)
    signal(Beamline.call(Fixture, :os_pid, []), 9)
    assert_receive {:DOWN, ^ref, _, _, {{:program_exited, 137}, _}}
    assert Beamline.call(Fixture, :divide, [6, 3]) == 2
  end

  test "it streams to and from a generated module" do
    start([])
    assert [%Fixture.Order{id: 1}] = Enum.to_list(Fixture.Orders.once(%Fixture.Order{id: 1}))
    assert Fixture.Orders.sum_slowly(1..100) == 5050
  end

  test "it refuses calls that cannot finish in time, and recovers" do
    start([])
    flood_until_rejected(fn -> Beamline.call(Fixture, :sleep_in_turn, [50], timeout: 300, on_failure: :return) end)
    assert Beamline.call(Fixture, :sleep_in_turn, [0]) == 0
  end

  test "it can be a named pool, and join the cluster" do
    start_node(:"parent@127.0.0.1")
    start(name: :old, module: Fixture, pool_size: 2, node: :rust)
    assert Beamline.call(Fixture, :divide, [6, 3], to: :old) == 2
    wait_until(fn -> Enum.sort(Node.list(:connected)) == [:"rust_1@127.0.0.1", :"rust_2@127.0.0.1"] end)
  end
end
