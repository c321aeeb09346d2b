defmodule Beamline.InstanceTest do
  use ExUnit.Case

  import Beamline.TestHelper

  defp start(options), do: start_supervised!({Beamline, [program: fixture(), timeout: 30_000] ++ options})
  defp os_pid(options \\ []), do: Beamline.call(Fixture, :os_pid, [], options)

  test "one program serves several modules, whichever the child names" do
    start(name: Fixture.Second)
    assert Beamline.call(Fixture.Second, :name, []) == :second
    assert Beamline.call(Fixture, :divide, [6, 3]) == 2
    assert_raise UndefinedFunctionError, fn -> Beamline.call(Fixture.Second, :divide, [6, 3]) end
  end

  test "a service that takes a killed program's name gets no calls to its other modules" do
    spec = {Beamline, name: Fixture, program: fixture()}
    server = start_supervised!(spec, id: :program, restart: :temporary)
    Process.exit(server, :kill)
    wait_until(fn -> Process.whereis(Fixture) == nil end)
    client = start_supervised!({Beamline.Service, name: Fixture})

    refute Beamline.ready?(Fixture.Second)
    assert Process.alive?(client)
    assert catch_exit(Beamline.call(Fixture.Second, :name, [])) == {:noproc, {Fixture.Second, :name, 0}}
  end

  test "a module that has left its program is not ready" do
    for size <- [1, 2] do
      start(name: Fixture, pool_size: size)
      assert Beamline.ready?(Fixture.Second)
      stop_supervised!(Fixture)

      start(name: Fixture, pool_size: size, env: [{"WITHOUT_SECOND", "1"}])
      assert Beamline.ready?(Fixture.Orders)
      refute Beamline.ready?(Fixture.Second)
      assert catch_exit(Beamline.call(Fixture.Second, :name, [])) == {:noproc, {Fixture.Second, :name, 0}}
      stop_supervised!(Fixture)
    end
  end

  test "an instance only gets the calls that ask for it" do
    start_supervised!({Registry, keys: :unique, name: Tenants})
    tenant = {:via, Registry, {Tenants, "b"}}
    for name <- [Fixture, :a, tenant], do: start(name: name, module: Fixture)
    [own, a, b] = [os_pid(), os_pid(to: :a), os_pid(to: tenant)]
    assert own != a and a != b and b != own

    Beamline.with_instance(:a, fn ->
      assert os_pid() == a
      assert Beamline.with_instance(tenant, &os_pid/0) == b
      assert Beamline.call(Fixture.Second, :name, []) == :second
      assert Task.await(Task.async(&os_pid/0), :infinity) == a
    end)

    assert os_pid() == own
    counter = Beamline.call(Fixture, :open, [self()], to: :a)
    assert Beamline.call(Fixture, :add, [counter]) == 1

    stop_supervised!(:a)
    assert {:noproc, _} = catch_exit(os_pid(to: :a))
    assert {:noproc, _} = catch_exit(Beamline.with_instance(:a, &os_pid/0))
  end

  test "a task keeps the instance that it was started under, while its parent uses another" do
    :persistent_term.erase(Beamline.TestMode)
    for name <- [Fixture, :a, :b], do: start(name: name, module: Fixture)
    later = fn -> Task.async(fn -> receive do: (:go -> Task.await(Task.async(&os_pid/0), :infinity)) end) end
    tasks = [later.(), Beamline.with_instance(:b, fn -> Beamline.with_instance(:a, later) end)]
    expected = [os_pid(), os_pid(to: :a)]

    Beamline.with_instance(:b, fn ->
      for task <- tasks, do: send(task.pid, :go)
      assert Task.await_many(tasks, :infinity) == expected
    end)

    assert Process.get(:"$callers") == nil
  end

  test "resources of two programs in one call get advice" do
    start(name: Fixture, pool_size: 2)
    open = &Beamline.call(Fixture, :open, [self()], &1)
    [one, other] = for key <- Enum.uniq_by(1..50, &os_pid(key: &1)), do: open.(key: key)
    add = &Beamline.call(Fixture, :add_all, [[one, &1]], to: one)
    assert_raise ArgumentError, ~r/in another program/, fn -> add.(other) end
    assert add.(open.(to: one)) == 2
  end

  @tag :tmp_dir
  test "a crash is noticed while another process holds the pipes", %{tmp_dir: folder} do
    on_exit(fn -> File.rm_rf!(folder) end)
    start(name: Fixture, env: [{"EARLY_CHILD", folder}])
    assert {{:program_exited, _status}, _mfa} = catch_exit(Beamline.call(Fixture, :abort, []))
    assert is_integer(os_pid())
  end

  @tag :tmp_dir
  test "a child is ready while any of its programs runs", %{tmp_dir: folder} do
    for size <- [1, 2] do
      refute Beamline.ready?(Fixture)
      start(name: Fixture, pool_size: size, env: [{"INIT_ERROR_FILE", "#{folder}/#{size}"}])
      File.write!("#{folder}/#{size}", "no database")

      for os_pid <- Enum.uniq(for key <- 1..50, do: os_pid(key: key)) do
        wait_until(fn -> Beamline.ready?(Fixture) end)
        signal(os_pid, 9)
      end

      wait_until(fn -> not Beamline.ready?(Fixture) end)
      stop_supervised!(Fixture)
    end
  end

  test "a crash in a pool only fails the calls of one program" do
    start(name: Fixture, pool_size: 3)
    keys = Enum.uniq_by(1..100, &os_pid(key: &1))
    assert length(keys) == 3
    me = self()
    callers = for key <- keys, do: spawn_monitor(fn -> Beamline.call(Fixture, :wait, [me], key: key) end)
    for _ <- keys, do: assert_receive(:started)
    counter = Beamline.call(Fixture, :open, [me], key: List.last(keys))

    signal(os_pid(key: hd(keys)), 9)
    [{_, failed} | others] = callers
    assert_receive {:DOWN, ^failed, _, _, {{:program_exited, 137}, _}}
    assert Enum.map(1..10, fn _ -> Beamline.call(Fixture, :add, [counter]) end) == Enum.to_list(1..10)
    assert Enum.all?(others, fn {pid, _} -> Process.alive?(pid) end)
  end

  test "a pool spreads its calls" do
    start(name: Fixture, pool_size: 2)
    assert [_, _] = Stream.repeatedly(&os_pid/0) |> Stream.uniq() |> Enum.take(2)
  end

  test "refuses invalid options" do
    for {options, message} <- [
          {[name: {:global, :a}], ~r/needs the option :module/},
          {[name: Fixture, timeout: "5s"], ~r/:timeout must be a number of milliseconds/},
          {[name: Fixture, cancel_timeout: -1], ~r/:cancel_timeout must be/},
          {[name: Fixture, env: ["TOKEN=secret"]], ~r/^(?!.*secret):env must/},
          {[name: Fixture, pool_size: 0], ~r/:pool_size must be/},
          {[name: Fixture, callbacks: [fn -> :ok end]], ~r/named functions/}
        ] do
      assert_raise ArgumentError, message, fn -> Beamline.start_link(options) end
    end
  end

  test "a pool avoids a program that keeps failing" do
    start_supervised!({Beamline, name: :pair, module: Fixture, program: fixture(), pool_size: 2, timeout: 30_000})
    broken = Beamline.call(Fixture, :os_pid, [], to: :pair)
    assert Enum.count(1..200, fn _ -> Beamline.call(Fixture, :fail_in, [broken], to: :pair) == :error end) in 5..19
  end
end
