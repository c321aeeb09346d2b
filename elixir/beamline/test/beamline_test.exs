defmodule BeamlineTest do
  use ExUnit.Case
  use Beamline.CallTests
  use Beamline.SourceTests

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

  test "an unread item does not keep its batch in memory", %{server: server} do
    os_pid = call(:os_pid)
    signal(os_pid, "STOP")
    consumer = spawn(fn -> Stream.run(Beamline.stream(Fixture, :parse, ["1"])) end)
    wait_until(fn -> map_size(:sys.get_state(server).pending) == 1 end)
    :erlang.suspend_process(consumer)
    %{port: port, pending: pending} = :sys.get_state(server)
    frame = Beamline.Frame.encode(:item, hd(Map.keys(pending)), :binary.copy("x", 100))
    send(server, {port, {:data, in_large_batch(frame)}})
    item = take_unread_item(consumer)
    signal(os_pid, "CONT")
    assert :binary.referenced_byte_size(item) < 1000
  end

  test "printing and child processes do not disturb calls" do
    assert call(:print)
    assert call(:divide, [6, 3]) == 2
  end

  test "logs with level and metadata", %{me: me} do
    :logger.add_primary_filter(:test, {fn event, _ -> send(me, event) end, nil})
    on_exit(fn -> :logger.remove_primary_filter(:test) end)
    Logger.metadata(request_id: "F1", sku: "the caller's")
    call(:log)
    assert_receive %{level: :warning, msg: {:string, "low stock" <> fields}, meta: metadata}
    assert fields == ~s( sku="tea" left=2 time="noon")
    assert metadata.request_id == "F1"
    assert %{beamline: Fixture, sku: "tea", left: 2, rust_time: "noon", target: "port_fixture"} = metadata
  end

  test "a crash fails every waiting caller, and the child restarts the program", %{me: me, server: server} do
    callers = for _ <- 1..1000, do: Task.async(fn -> catch_exit(call(:wait, [me], timeout: :infinity)) end)
    for _ <- callers, do: assert_receive(:started)
    signal(call(:os_pid), 9)
    assert Enum.uniq(Task.await_many(callers, 30_000)) == [{{:program_exited, 137}, {Fixture, :wait, 1}}]
    assert call(:echo, [1]) == 1
    assert Process.whereis(Fixture) == server
  end

  test "quick crashes do not reach the supervisor", %{server: server} do
    for _ <- 1..5 do
      wait_until(&running?/0)
      assert catch_exit(call(:abort)) == {{:program_exited, 134}, {Fixture, :abort, 0}}
    end

    assert catch_exit(call(:echo, [1])) == {{:program_down, {:program_exited, 134}}, {Fixture, :echo, 1}}
    wait_until(&running?/0)
    assert Process.whereis(Fixture) == server
  end

  @tag :tmp_dir
  test "keeps trying to restart a program that cannot start", %{tmp_dir: folder} do
    file = Path.join(folder, "error")
    stop_supervised!(Fixture)
    start_supervised!(spec(env: [{"INIT_ERROR_FILE", file}]))
    File.write!(file, "no database")
    catch_exit(call(:abort))
    assert {{:program_down, {:program_failed, "no database"}}, _} = catch_exit(call(:echo, [1]))
    File.rm!(file)
    wait_until(&running?/0)
  end

  defp running? do
    call(:echo, [true])
  catch
    :exit, {{:program_down, _}, _} -> false
  end

  @tag options: [restart_program: false]
  test "can leave the restart to its supervisor", %{server: server} do
    ref = Process.monitor(server)
    catch_exit(call(:abort))
    assert_receive {:DOWN, ^ref, _, _, {:program_exited, 134}}
  end

  test "a resource from before a restart is refused", %{me: me} do
    counter = call(:open, [me])
    catch_exit(call(:abort))
    call(:open, [me])
    assert_raise ArgumentError, ~r/program has restarted/, fn -> call(:add, [counter]) end
    stop_supervised!(Fixture)
    start_supervised!(spec([]))
    assert_raise ArgumentError, ~r/resource is gone/, fn -> call(:add, [counter]) end
    assert_raise Beamline.Error, ~r/resource is gone/, fn -> call(:add, [counter], on_failure: :raise) end
  end

  test "the program ignores the signals that stop a whole process group" do
    os_pid = call(:os_pid)

    for name <- ~w(TERM INT HUP) do
      assert signal(os_pid, name)
      assert call(:os_pid) == os_pid
    end
  end

  test "a small call overtakes a large one that started earlier", %{me: me, server: server} do
    os_pid = call(:os_pid)
    signal(os_pid, "STOP")

    for {term, count} <- [{:binary.copy("x", 50_000_000), 1}, {"x", 2}] do
      spawn_link(fn -> send(me, {:echoed, byte_size(call(:echo, [term]))}) end)
      wait_until(fn -> map_size(:sys.get_state(server).pending) == count end)
    end

    # The frozen program has been sent the start of the large call, and then the small one.
    assert {:queue_size, queued} = :erlang.port_info(:sys.get_state(server).port, :queue_size)
    signal(os_pid, "CONT")
    assert queued < 300_000
    assert_receive {:echoed, first}
    assert first == 1
    assert_receive {:echoed, 50_000_000}
  end

  @tag :tmp_dir
  test "restarts a program whose file has changed", %{tmp_dir: folder} do
    program = Path.join(folder, "program")
    File.cp!(fixture(), program)
    stop_supervised!(Fixture)
    start_supervised!(spec(program: program))
    os_pid = call(:os_pid)
    Beamline.Server.reload_all()
    assert call(:os_pid) == os_pid

    File.cp!(fixture(), program <> ".new")
    File.rename!(program <> ".new", program)
    Beamline.Server.reload_all()
    assert call(:os_pid) != os_pid
  end

  @tag options: [cancel_timeout: 50]
  test "kills a program that ignores a cancellation" do
    os_pid = call(:os_pid)
    signal(os_pid, "STOP")
    assert {:timeout, _} = catch_exit(call(:echo, [:binary.copy("x", 1_000_000)], timeout: 10))
    wait_until(fn -> not signal(os_pid, 0) end)
    assert call(:os_pid) != os_pid
  end

  @tag options: [cancel_timeout: 1000]
  test "kills a program whose cancelled call keeps a core, but not for a spare thread", %{me: me, server: server} do
    os_pid = call(:os_pid)

    for {function, survives?} <- [hang: true, hang_on_core: false] do
      caller = spawn(fn -> call(function, [me]) end)
      assert_receive :started
      Process.exit(caller, :kill)
      wait_until(fn -> :sys.get_state(server).pending == %{} end)
      assert survives? == (call(:os_pid) == os_pid)
    end
  end

  defp abandon(function) do
    me = self()
    caller = spawn(fn -> call(function, [me]) end)
    assert_receive :started
    Process.exit(caller, :kill)
    wait_until(fn -> :sys.get_state(Fixture).pending == %{} end)
  end

  @tag options: [cancel_timeout: 2000, env: [{"TOKIO_WORKER_THREADS", "2"}]]
  test "keeps a program whose abandoned async calls run on, even if one blocks a worker" do
    os_pid = call(:os_pid)
    Enum.each([:wait_on, :hang_on_worker], &abandon/1)
    assert call(:os_pid) == os_pid
    refute_received :stopped
  end

  test "only restarts a program for an abandoned blocking call once that starves another", %{me: me} do
    counter = call(:open, [me])
    assert_receive :started
    abandon(:hang_alone)
    assert call(:add, [counter]) == 1

    log =
      ExUnit.CaptureLog.capture_log(fn ->
        assert {:program_stuck, _} = catch_exit(call(:hang_alone, [me]))
      end)

    assert log =~ "every slot that Fixture.hang_alone/1 can use"
    assert call(:divide, [6, 3]) == 2
  end

  test "a program that confirms nothing is stuck once a second call has waited, or after five minutes" do
    alias Beamline.Stall

    lone = %{1 => {:cancelled, 0}}
    both = Map.put(lone, 2, {self(), make_ref()})
    assert {:ok, stall} = Stall.check(Stall.new(nil), lone, 60_000)
    assert Stall.check(stall, lone, 300_001) == :stuck
    assert {:ok, stall} = Stall.check(stall, both, 61_000)
    assert {:ok, stall} = Stall.check(stall, both, 66_000)
    assert Stall.check(stall, both, 66_001) == :stuck

    assert Stall.check(Stall.new(5000), lone, 5001) == :stuck
    for limit <- [:infinity, 600_000], do: assert({:ok, _} = Stall.check(Stall.new(limit), both, 400_000))
  end

  test "a program that is stopped finishes its abandoned calls", %{me: me, server: server} do
    file = Path.join(System.tmp_dir!(), "beamline-second-step-#{System.pid()}")
    on_exit(fn -> File.rm(file) end)
    spawn(fn -> call(:write_late, [me, file]) end)
    assert_receive :started
    GenServer.stop(server)
    assert File.exists?(file)
  end

  @tag options: [cancel_timeout: :infinity]
  test "drops the large calls that time out before they are written", %{server: server} do
    os_pid = call(:os_pid)
    signal(os_pid, "STOP")
    for _ <- 1..20, do: catch_exit(call(:echo, [:binary.copy("x", 1_000_000)], timeout: 1))
    waiting = map_size(:sys.get_state(server).pending)
    signal(os_pid, "CONT")
    assert waiting == 1
    assert call(:os_pid) == os_pid
  end

  test "the program stops with its supervisor" do
    os_pid = call(:os_pid)
    stop_supervised!(Fixture)
    refute signal(os_pid, 0)
    assert {:noproc, _} = catch_exit(call(:os_pid))
  end

  test "the program exits when its pipes close, even if every thread is stuck", %{me: me, server: server} do
    os_pid = call(:os_pid)
    # Only a quick function moves to the reading thread. Unoptimised, a lone call can be too slow for that.
    for _ <- 1..50, do: spawn(fn -> Stream.run(Stream.repeatedly(fn -> call(:spin, [me]) end)) end)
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
          {[env: [{"INIT_CALLS", "1"}]], "cannot call Elixir from the program's `init`"},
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
    catch_exit(call(:abort))
    assert call(:os_pid) == :erpc.call(:"rust@127.0.0.1", Fixture, :os_pid, [])
  end

  @tag :cluster
  test "its node drains when the supervisor stops it", %{me: me} do
    start_node(:"parent@127.0.0.1")
    stop_supervised!(Fixture)
    start_supervised!(spec(node: :rust))
    call = Task.async(fn -> :erpc.call(:"rust@127.0.0.1", Fixture, :finish_soon, [me]) end)
    assert_receive :started
    stop_supervised!(Fixture)
    assert Task.await(call, :infinity) == :finished
  end

  @tag :cluster
  test "takes another node name if its own is taken" do
    start_node(:"parent@127.0.0.1")
    start_supervised!(spec(name: :first, module: Fixture, node: :rust))
    start_supervised!(spec(name: :second, module: Fixture, node: :rust))
    wait_until(fn -> Enum.sort(Node.list(:hidden)) == [:"rust@127.0.0.1", :"rust_parent@127.0.0.1"] end)
  end

  @tag :cluster
  test "joins a VM that has no epmd" do
    {:ok, listener} = :gen_tcp.listen(0, ip: {127, 0, 0, 1})
    {:ok, port} = :inet.port(listener)
    :gen_tcp.close(listener)

    code = """
    {:ok, _} = Beamline.start_link(name: Fixture, program: #{inspect(fixture())}, node: :rust)
    [node] = Node.list(:hidden)
    IO.inspect({node, :erpc.call(node, Fixture, :divide, [6, 3])})
    """

    flags = "-start_epmd false -erl_epmd_port #{port}"
    arguments = ["--name", "alone@127.0.0.1", "--erl", flags, "-pa", Application.app_dir(:beamline, "ebin"), "-e", code]
    {output, _} = System.cmd("elixir", arguments, env: [{"ERL_EPMD_PORT", "1"}], stderr_to_stdout: true)
    assert output =~ ~s({:"rust_alone@127.0.0.1", 2})
  end

  @tag :cluster
  test "joins with the chosen visibility" do
    start_node(:"host@127.0.0.1")
    env = [{"BEAMLINE_VISIBILITY", "hidden"}]

    for {options, node, visibility, kind} <- [
          {[node: [name: :one, visibility: :rust_only]], :"one@127.0.0.1", :"rust-only", :hidden},
          {[node: [name: :two, visibility: :visible], env: env], :"two@127.0.0.1", :visible, :visible},
          {[node: :default], :"default@127.0.0.1", :"rust-only", :hidden},
          {[node: [name: :three], env: env], :"three@127.0.0.1", :hidden, :hidden}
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
