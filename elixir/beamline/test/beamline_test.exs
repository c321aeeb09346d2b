defmodule BeamlineTest do
  use ExUnit.Case
  use Beamline.CallTests

  import Beamline.TestHelper

  defp spec(options), do: {Beamline, Keyword.merge([name: Fixture, program: fixture(), timeout: 30_000], options)}

  setup context do
    %{server: start_supervised!(spec(context[:options] || [])), me: self()}
  end

  test "reassembles frames that are split at any byte" do
    bytes = <<3::32, 9, 1::64, "one", 3::32, 11, 2::64, "two">>

    for size <- 1..byte_size(bytes) do
      chunks = bytes |> :binary.bin_to_list() |> Enum.chunk_every(size) |> Enum.map(&:binary.list_to_bin/1)
      {frames, _} = Enum.flat_map_reduce(chunks, Beamline.Frame.empty_buffer(), &Beamline.Frame.decode(&2, &1))
      assert frames == [{:return, 1, "one"}, {:item, 2, "two"}]
    end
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
    start_node(:"parent@127.0.0.1")

    for {options, peers} <- [{[], []}, {[node: :rust], [:"rust@127.0.0.1"]}] do
      stop_supervised!(Fixture)
      start_supervised!(spec(options))
      assert call(:echo, [me]) == me
      wait_until(fn -> Node.list(:connected) == peers end)
    end

    assert :erpc.call(:"rust@127.0.0.1", Fixture, :divide, [6, 3]) == 2
    Beamline.Scope.ensure_started()
    wait_until(fn -> Enum.map(:pg.get_members(:beamline_services, Fixture), &node/1) == [:"rust@127.0.0.1"] end)
    server = Process.whereis(Fixture)
    signal(call(:os_pid), 9)
    wait_until(fn -> Process.whereis(Fixture) not in [nil, server] end)
    assert call(:os_pid) == :erpc.call(:"rust@127.0.0.1", Fixture, :os_pid, [])
  end

  @tag :cluster
  test "joins with the chosen visibility" do
    start_node(:"host@127.0.0.1")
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
