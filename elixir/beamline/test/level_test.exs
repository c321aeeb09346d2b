defmodule Beamline.LevelTest do
  # The test plays the other end, as another release would.
  use ExUnit.Case

  import Beamline.TestHelper
  import ExUnit.CaptureLog

  alias Beamline.{Frame, Level, Replica, Service}

  @outdated "runs a release of Beamline before 0.1.7"

  defmodule Numbers do
    def up_to(last), do: 1..last
  end

  defp count(log, text), do: length(String.split(log, text)) - 1

  test "a branch for a level does not compile once every peer has that level" do
    assert Level.since!(Level.current()) == Level.current()
    assert_raise ArgumentError, ~r/delete the branches/, fn -> Level.since!(1) end
    assert_raise ArgumentError, ~r/raise the current level/, fn -> Level.since!(Level.current() + 1) end
  end

  describe "a replica" do
    setup do
      %{replica: start_supervised!({Replica, module: Numbers, functions: [up_to: 1], shutdown: :brutal_kill})}
    end

    defp open(replica, level) do
      send(replica, {:beamline_open, level, self()})
      assert_receive {:beamline_session, shared, session, token}
      {shared, session, token}
    end

    defp next_frame(token) do
      assert_receive {^token, batch}
      {[{kind, _id, term} | _later], _buffer} = Frame.decode(Frame.empty_buffer(), batch)
      {kind, Frame.value(term)}
    end

    defp stream(replica, level, sink) do
      {_shared, session, token} = open(replica, level)
      assert {:ready, _description} = next_frame(token)
      call = Frame.call(:stream, 1, 0, "", Frame.term({:up_to, [3, sink]}))
      send(session, {token, IO.iodata_to_binary([call, Frame.encode(:demand, 1, 32)])})
      next_frame(token)
    end

    test "answers with the lower level, and turns an outdated client away", %{replica: replica} do
      for {level, expected} <- [{1, 1}, {2, 2}, {99, 2}] do
        assert {^expected, _session, token} = open(replica, level)
        assert {:ready, %{hints: true}} = next_frame(token)
      end

      log = capture_log(fn -> for _ <- 1..3, do: assert(open(replica, 0) == {0, replica, 0}) end)
      assert count(log, @outdated) == 1
    end

    test "rejects a stream if its client would miss the items", %{replica: replica} do
      assert {:items, [1 | _]} = stream(replica, 1, %{beamline_sink: 1, lists: true})
      assert {:items, [1 | _]} = stream(replica, 2, %{beamline_sink: 1})
      assert {:rejected, {:not_understood, {:error, error, []}}} = stream(replica, 1, %{beamline_sink: 1})
      assert Exception.message(error) =~ @outdated
    end
  end

  describe "a client" do
    setup do
      start_supervised!({Service, name: Scripted, freeze_time: 600_000})
      :ok = :pg.join(:beamline_services, Scripted, self())
    end

    defp accept(level, ready) do
      assert_receive {:beamline_open, 2, link}
      ref = Process.monitor(link)
      send(link, {:beamline_session, level, self(), 7})
      send(link, {7, Frame.encode(:ready, 0, ready)})
      ref
    end

    for {level, ready} <- [{1, %{idempotent: [], hints: true, newest_packing: 2}}, {2, %{idempotent: []}}] do
      test "uses a replica of level #{level}" do
        accept(unquote(level), unquote(Macro.escape(ready)))
        wait_until(fn -> Service.replicas(Scripted) == [node()] end)
      end
    end

    test "turns a Rust replica of 0.1.6 away" do
      log =
        capture_log(fn ->
          for _ <- 1..3 do
            ref = accept(1, %{idempotent: [], hints: true, packing: 1, newest_packing: 2})
            assert_receive {:DOWN, ^ref, _, _link, _reason}
            assert Service.replicas(Scripted) == []
          end
        end)

      assert count(log, @outdated) == 1
    end
  end

  describe "a pipe" do
    # The first of these is 0.1.7.
    @supported [%{protocol: 6}, %{protocol: 6, level: 2}, %{level: 99}]
    @too_old [%{}, %{protocol: 4}, %{protocol: 5}, %{protocol: 6, level: 0}]

    defp read_frame(port, output) do
      with [_printed, <<1, frames::binary>>] <- :binary.split(output, "\0beamline\0"),
           {frames, _buffer} = Frame.decode(Frame.empty_buffer(), frames),
           [{kind, _id, term} | _later] <- Enum.reject(frames, &(elem(&1, 0) == :probe)) do
        {kind, Frame.value(term)}
      else
        _incomplete ->
          assert_receive {^port, {:data, chunk}}
          read_frame(port, output <> chunk)
      end
    end

    defp answer_to(keys) do
      port = Port.open({:spawn_executable, fixture()}, [:binary, args: ["--beamline-port"]])
      Port.command(port, Frame.encode(:start, 0, Map.merge(%{name: Fixture, log_level: "error"}, keys)))
      read_frame(port, "")
    end

    test "has a program that names its level, and turns an outdated VM away" do
      for keys <- @supported, do: assert({:ready, %{level: 2, protocol: 6}} = answer_to(keys))

      for keys <- @too_old do
        assert {:failed, message} = answer_to(keys)
        assert message =~ "the Mix package is too old; use the same Beamline version"
      end
    end

    @tag :tmp_dir
    test "has a VM that names its level, and turns an outdated program away", %{tmp_dir: folder} do
      program = Path.join(folder, "program")
      File.write!(program, ~s(#!/bin/sh\ncat "$0.output"\nexec cat 3>&1 >> "$0.input"\n))
      File.chmod!(program, 0o755)

      start = fn ready ->
        File.write!(program <> ".output", ["\0beamline\0", 1, Frame.encode(:ready, 0, ready)])
        start_supervised({Beamline, name: Fixture, program: program})
      end

      for keys <- @supported do
        assert {:ok, _server} = start.(Map.put(keys, :modules, [Fixture]))
        stop_supervised!(Fixture)
      end

      {[{:start, 0, settings} | _later], _buffer} = Frame.decode(Frame.empty_buffer(), File.read!(program <> ".input"))
      assert %{level: 2, protocol: 6} = Frame.value(settings)

      for ready <- [nil | Enum.map(@too_old, &Map.put(&1, :modules, [Fixture]))] do
        assert {:error, {{:program_failed, message}, _child}} = start.(ready)
        assert message =~ "its release is too old; use the same Beamline version"
      end
    end
  end
end
