defmodule Beamline.DevTest do
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.Dev.DatabaseUrl
  alias Beamline.Launcher

  @moduletag :tmp_dir

  defmodule Repo do
    def __adapter__, do: Ecto.Adapters.Postgres
    def config, do: Process.get(:config, hostname: "db", port: 5, username: "me", password: "a b&%", database: "shop")
  end

  # This builds a node that runs the fixture, unless the source says otherwise.
  # It reads the source once, because the test can edit it during a build.
  @cargo ~S"""
  #!/bin/sh
  [ "$1" = build ] || exit 1
  cat src/main.rs > source
  grep -q endless source && { sleep 600 & echo $! > rustc; wait; }
  grep -q mistake source && { echo "error: a mistake"; exit 101; }
  cmp -s source built || { rm -f shop; cp launcher shop; cat source >> shop; cp source built; }
  echo "{\"reason\":\"\",\"executable\":\"$PWD/shop\"}"
  """

  @node :"shop1@127.0.0.1"

  defp script(path, text) do
    File.write!(path, text)
    File.chmod!(path, 0o755)
  end

  defp read_pid(file) do
    wait_until(fn -> match?({:ok, <<_, _::binary>>}, File.read(file)) end)
    String.trim(File.read!(file))
  end

  # In a container, nothing may collect an orphan that has exited.
  defp running?(os_pid), do: signal(os_pid, 0) and not (inspect(File.read("/proc/#{os_pid}/stat")) =~ ") Z ")

  @tag :cluster
  test "builds, restarts and connects the node, and leaves no process behind", %{tmp_dir: crate} do
    start_node(:"phoenix@127.0.0.1")
    Mix.shell(Mix.Shell.IO)
    path = System.get_env("PATH")
    on_exit(fn -> System.put_env("PATH", path) end)
    System.put_env("PATH", "#{crate}:#{path}")
    script("#{crate}/cargo", @cargo)
    variables = "RELEASE_DISTRIBUTION=name RELEASE_NODE=#{@node}"

    script(
      "#{crate}/launcher",
      ~s(#!/bin/sh\necho $$ > pid\necho "uses $DATABASE_URL"\n#{variables} exec #{fixture()}\n)
    )

    File.write!("#{crate}/Cargo.toml", "")
    File.mkdir!("#{crate}/src")

    edit = fn text ->
      File.write!("#{crate}/draft", "# #{text}\n")
      File.rename!("#{crate}/draft", "#{crate}/src/main.rs")
    end

    edit.("first")

    {:ok, terminal} = StringIO.open("")
    printed? = &(elem(StringIO.contents(terminal), 1) =~ &1)

    run = fn ->
      Process.group_leader(self(), terminal)
      Beamline.Dev.run(crate: crate, repo: Repo)
    end

    start_supervised!({Task, run})
    start_supervised!({Beamline.Service, name: Fixture.Orders, timeout: :infinity})

    successor = fn old ->
      wait_until(fn -> read_pid("#{crate}/pid") != old end)
      assert Fixture.Orders.strict(%{id: 1}) == 1
      read_pid("#{crate}/pid")
    end

    first = successor.(nil)
    wait_until(fn -> printed?.("uses postgres:///?host=db&port=5&user=me") end)
    assert Node.list() == []

    edit.("mistake")
    wait_until(fn -> printed?.("error: a mistake") end)
    assert running?(first)

    edit.("second")
    second = successor.(first)
    refute running?(first)

    signal(second, 9)
    third = successor.(second)

    edit.("endless")
    compiler = read_pid("#{crate}/rustc")
    stop_supervised!(Task)
    wait_until(fn -> not Enum.any?([third, compiler], &running?/1) end)
  end

  @tag :cluster
  test "finds a node that is started by hand, also after its restart" do
    start_node(:"phoenix@127.0.0.1")
    start_supervised!({Task, fn -> Beamline.Dev.run(connect: [@node]) end})
    env = [RELEASE_DISTRIBUTION: :name, RELEASE_NODE: @node, BEAMLINE_COOKIE: Node.get_cookie()]

    for _run <- 1..2 do
      port = Launcher.open(fixture(), [], :KILL, env: env)
      wait_until(fn -> Node.list(:connected) == [@node] end)
      Launcher.stop(port)
      assert_receive {^port, {:exit_status, _status}}
      wait_until(fn -> Node.list(:connected) == [] end)
    end
  end

  test "a program and its child that ignore the signal end although their owner was killed", %{tmp_dir: folder} do
    script("#{folder}/stubborn", "#!/bin/sh\ntrap '' TERM\nsleep 600 & echo $! > child\necho $$ > pid\nwait\n")

    owner =
      spawn(fn ->
        Launcher.open("#{folder}/stubborn", [], :TERM, cd: folder)
        Process.sleep(:infinity)
      end)

    processes = Enum.map(["pid", "child"], &read_pid("#{folder}/#{&1}"))
    assert Enum.all?(processes, &running?/1)
    Process.exit(owner, :kill)
    wait_until(fn -> not Enum.any?(processes, &running?/1) end)
  end

  test "a repo's settings become a URL" do
    assert DatabaseUrl.of(Repo) == "postgres:///?host=db&port=5&user=me&password=a%20b%26%25&dbname=shop&ssl=false"
    tls = [ssl: [cacertfile: "/ca"], parameters: [search_path: "a, b"]]
    Process.put(:config, [socket_dir: "/run", port: 5, username: "me", database: "shop"] ++ tls)

    assert DatabaseUrl.of(Repo) ==
             "postgres:///?socket_dir=%2Frun&port=5&user=me&dbname=shop&options=-c%20search_path%3Da%2Cb&ssl=true&sslrootcert=%2Fca"
  end
end
