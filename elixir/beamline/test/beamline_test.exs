defmodule BeamlineTest do
  use ExUnit.Case

  import Beamline.TestHelper

  defp spec(options), do: {Beamline, Keyword.merge([name: Fixture, program: fixture(), timeout: 30_000], options)}
  defp call(function, arguments \\ [], options \\ []), do: Beamline.call(Fixture, function, arguments, options)

  setup context do
    %{server: start_supervised!(spec(context[:options] || [])), me: self()}
  end

  test "passes terms and large binaries" do
    for term <- [{self(), make_ref(), %{a: [1.5, 2 ** 80]}}, 7, :binary.copy("0123456", 5_000_000)] do
      assert call(:echo, [term]) == term
    end
  end

  test "gives each of 1000 callers its own replies" do
    replies = fn caller -> Enum.all?(1..5, &(call(:echo, [{caller, &1}]) == {caller, &1})) end

    assert 1..1000
           |> Task.async_stream(replies, max_concurrency: 1000, timeout: :infinity)
           |> Enum.all?(&(&1 == {:ok, true}))
  end

  test "reassembles frames that are split at any byte" do
    bytes = <<3::32, 9, 1::64, "one", 3::32, 11, 2::64, "two">>

    for size <- 1..byte_size(bytes) do
      chunks = bytes |> :binary.bin_to_list() |> Enum.chunk_every(size) |> Enum.map(&:binary.list_to_bin/1)
      {frames, _} = Enum.flat_map_reduce(chunks, Beamline.Frame.empty_buffer(), &Beamline.Frame.decode(&2, &1))
      assert frames == [{:return, 1, "one"}, {:item, 2, "two"}]
    end
  end

  test "errors and panics only fail their call" do
    os_pid = call(:os_pid)
    assert_raise ArgumentError, ~r/argument 2/, fn -> call(:divide, [1, "two"]) end
    assert_raise UndefinedFunctionError, fn -> call(:missing) end
    assert catch_exit(call(:divide, [1, 0])) == {:panic, "attempt to divide by zero"}
    assert call(:os_pid) == os_pid
  end

  test "printing and child processes do not disturb calls" do
    assert call(:print)
    assert call(:divide, [6, 3]) == 2
  end

  test "logs with level and metadata", %{me: me} do
    :logger.add_primary_filter(:test, {fn event, _ -> send(me, event) end, nil})
    on_exit(fn -> :logger.remove_primary_filter(:test) end)
    call(:log)
    assert_receive %{level: :warning, msg: {:string, "low stock"}, meta: metadata}
    assert %{beamline: Fixture, sku: "tea", left: 2, rust_time: "noon", target: "port_fixture"} = metadata
  end

  for function <- [:wait, :compute] do
    test "a timeout cancels #{function}", %{me: me} do
      # On a busy machine, the call can be cancelled before it starts.
      wait_until(fn ->
        assert {:timeout, {Fixture, _, 1}} = catch_exit(call(unquote(function), [me], timeout: 50))
        :started in elem(Process.info(me, :messages), 1)
      end)

      assert_receive :stopped
      call(:os_pid)
      refute_received {_ref, _kind, _term}
    end

    test "the caller's exit cancels #{function}", %{me: me} do
      caller = spawn(fn -> call(unquote(function), [me]) end)
      assert_receive :started
      Process.exit(caller, :kill)
      assert_receive :stopped
    end
  end

  test "a stream ends or fails with its function" do
    assert Enum.to_list(Beamline.stream(Fixture, :parse, [Enum.join(1..200, " ")])) == Enum.to_list(1..200)
    assert_raise RuntimeError, ~r/invalid digit/, fn -> Stream.run(Beamline.stream(Fixture, :parse, ["1 x"])) end
  end

  test "a stream waits for its consumer, and stops when it is halted", %{me: me} do
    stream = Stream.each(Beamline.stream(Fixture, :count, [me]), fn _ -> assert_receive {:sent, 32} end)
    assert Enum.take(stream, 1) == [1]
    assert_receive :stopped
    refute_received {:sent, 33}
    refute_received {_ref, :item, _term}
  end

  test "a crash fails every waiting caller, and the supervisor restarts the program", %{me: me, server: server} do
    callers = for _ <- 1..1000, do: Task.async(fn -> catch_exit(call(:wait, [me], timeout: :infinity)) end)
    for _ <- callers, do: assert_receive(:started)
    signal(call(:os_pid), 9)
    assert Enum.uniq(Task.await_many(callers, 30_000)) == [{{:program_exited, 137}, {Fixture, :wait, 1}}]
    wait_until(fn -> Process.whereis(Fixture) not in [nil, server] end)
    assert call(:echo, [1]) == 1
  end

  @tag options: [cancel_timeout: 50]
  test "kills a program that ignores a cancellation", %{server: server} do
    {os_pid, ref} = {call(:os_pid), Process.monitor(server)}
    signal(os_pid, "STOP")
    assert {:timeout, _} = catch_exit(call(:echo, [:binary.copy("x", 1_000_000)], timeout: 10))
    assert_receive {:DOWN, ^ref, _, _, :program_stuck}
    wait_until(fn -> not signal(os_pid, 0) end)
  end

  test "the program stops with its supervisor" do
    os_pid = call(:os_pid)
    stop_supervised!(Fixture)
    refute signal(os_pid, 0)
    assert {:noproc, _} = catch_exit(call(:os_pid))
  end

  test "the program exits when its pipes close, even if every thread is stuck", %{me: me, server: server} do
    os_pid = call(:os_pid)
    spawn(fn -> Stream.run(Stream.repeatedly(fn -> call(:spin, [me]) end)) end)
    assert_receive :started
    Process.exit(server, :kill)
    wait_until(fn -> not signal(os_pid, 0) end)
  end

  test "explains why a program cannot start" do
    stop_supervised!(Fixture)

    for {options, expected} <- [
          {[env: [{"INIT_ERROR", "no database"}]], "no database"},
          {[name: Other], "exports Fixture"},
          {[program: "/missing"], "does not exist"},
          {[program: System.find_executable("false")], "it exited"},
          {[node: :rust], "needs a distributed VM"}
        ] do
      assert {:error, {{:program_failed, message}, _child}} = start_supervised(spec(options))
      assert message =~ expected
    end
  end

  @tag :cluster
  test "joins the cluster only if asked", %{me: me} do
    {:ok, _} = Node.start(:"parent@127.0.0.1")
    on_exit(&Node.stop/0)

    for {options, peers} <- [{[], []}, {[node: :rust], [:"rust@127.0.0.1"]}] do
      stop_supervised!(Fixture)
      start_supervised!(spec(options))
      assert call(:echo, [me]) == me
      wait_until(fn -> Node.list(:connected) == peers end)
    end

    assert :erpc.call(:"rust@127.0.0.1", Fixture, :divide, [6, 3]) == 2
    server = Process.whereis(Fixture)
    signal(call(:os_pid), 9)
    wait_until(fn -> Process.whereis(Fixture) not in [nil, server] end)
    assert call(:os_pid) == :erpc.call(:"rust@127.0.0.1", Fixture, :os_pid, [])
  end

  @tag :cluster
  test "joins with the chosen visibility" do
    {:ok, _} = Node.start(:"host@127.0.0.1")
    on_exit(&Node.stop/0)
    env = [{"BEAMLINE_VISIBILITY", "rust-only"}]

    for {options, node, visibility, kind} <- [
          {[node: [name: :one, visibility: :rust_only]], :"one@127.0.0.1", :"rust-only", :hidden},
          {[node: [name: :two, visibility: :visible], env: env], :"two@127.0.0.1", :visible, :visible},
          {[node: [name: :three], env: env], :"three@127.0.0.1", :"rust-only", :hidden}
        ] do
      stop_supervised!(Fixture)
      start_supervised!(spec(options))
      wait_until(fn -> Node.list(kind) == [node] end)
      assert :erpc.call(node, :erlang, :system_info, [:beamline_visibility]) == visibility
    end

    assert_raise ArgumentError, ~r/must be :visible, :rust_only or :hidden, not :rust/, fn ->
      Beamline.start_link(name: Other, node: [name: :four, visibility: :rust])
    end
  end
end
