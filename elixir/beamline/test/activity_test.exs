Code.require_file("activity/helper.exs", __DIR__)

defmodule Beamline.ActivityTest do
  use ExUnit.Case

  import Beamline.Activity.Helper
  import Beamline.TestHelper, only: [wait_until: 1]

  alias Beamline.Activity
  alias Beamline.Activity.{Keeper, Libraries, Requests, Responses, Running, Tally, Unreadable}

  @spans [[:shop, :checkout]]
  @conn %{method: "GET", status: 200}

  setup_all do: load_telemetry()

  setup do
    %{keeper: start_supervised!({Activity, spans: @spans})}
  end

  defp begin(route, conn \\ @conn) do
    emit([:bandit, :request, :start], %{conn: conn})
    emit([:phoenix, :router_dispatch, :start], %{conn: conn, route: route})
  end

  defp serve(:bandit, route, conn), do: begin(route, conn) && emit([:bandit, :request, :stop], %{conn: conn})

  defp serve(:none, route, conn),
    do: for(ending <- [:start, :stop], do: emit([:plug, :router_dispatch, ending], %{conn: conn, route: route}))

  defp serve(:cowboy, route, conn) do
    stream = %{pid: self(), streamid: 1}
    serve(:none, route, Map.put(conn, :adapter, {Plug.Cowboy.Conn, stream}))
    request = %{method: conn.method, path: conn.request_path}
    emit([:cowboy, :request, :stop], Map.merge(stream, %{resp_status: conn.status, req: request}))
  end

  defp finish(status), do: emit([:bandit, :request, :stop], %{conn: %{status: status}})
  defp fetch(host, result), do: emit([:finch, :request, :stop], %{request: %{host: host}, result: result})
  defp tables, do: Enum.filter(:ets.all(), &(:ets.info(&1, :owner) == Process.whereis(Activity)))
  defp table_bytes, do: Enum.sum(for table <- tables(), do: :ets.info(table, :memory)) * 8

  describe "the real libraries' events" do
    for file <- ["recorded.txt", "recorded_older.txt"], {title, expected, events} <- recorded(file) do
      test "#{title} in #{file}" do
        for prefix <- [[:shop, :repo], [:early]], do: emit([:ecto, :repo, :init], %{opts: [telemetry_prefix: prefix]})
        tick()
        agents = for _ <- 1..10, do: elem(Agent.start_link(fn -> nil end), 1)

        for {pid, name, measurements, metadata} <- with_pids(unquote(Macro.escape(events)), agents) do
          Agent.get(pid, fn _ -> emit(name, metadata, measurements) end)
        end

        refute inspect(Enum.map(tables(), &:ets.tab2list/1), limit: :infinity) =~ "secret"
        Enum.each(agents, &Agent.stop/1)
        tick()
        tick()
        assert outcomes() == expand(unquote(Macro.escape(expected)))
        assert :ets.tab2list(Running) ++ :ets.tab2list(Requests) ++ :ets.tab2list(Responses) == []
        assert Unreadable.all() == []
      end
    end
  end

  defp with_pids({:pid, number}, pids) when is_integer(number), do: Enum.at(pids, number)
  defp with_pids([head | tail], pids), do: [with_pids(head, pids) | with_pids(tail, pids)]
  defp with_pids(map, pids) when is_map(map), do: :maps.map(fn _key, value -> with_pids(value, pids) end, map)
  defp with_pids(tuple, pids) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> with_pids(pids) |> List.to_tuple()
  defp with_pids(other, _pids), do: other

  describe "requests" do
    test "shows a running request with its process" do
      begin("/orders")
      assert %{kind: :route, running: 1, ended: 0, pids: [pid]} = row("GET /orders")
      assert pid == self()
      duration = System.convert_time_unit(40, :millisecond, :native)
      emit([:bandit, :request, :stop], %{conn: @conn}, %{duration: duration})
      assert %{running: 0, ended: 1, total_ms: 40, pids: []} = row("GET /orders")
      assert Enum.sort(Activity.report().counted) == [:errors, :methods, :routes]
    end

    test "counts a 4xx, an exception that stands for one, and a snooze as declined" do
      for status <- [200, 399, 400, 499, 500], do: begin("/account") && finish(status)
      assert %{ended: 5, declined: 2, faults: 1} = row("GET /account")

      for status <- [302, 404] do
        begin("/raise")

        emit([:bandit, :request, :exception], %{exception: %{__struct__: Odd, __exception__: true, plug_status: status}})
      end

      assert %{ended: 2, declined: 1, panics: 0, failures: []} = row("GET /raise")

      for state <- [:success, :snoozed], do: emit([:oban, :job, :stop], %{worker: "Shop.Job", state: state})
      assert %{ended: 2, declined: 1, faults: 0} = row("Shop.Job")
    end

    test "follows the table that it shares with Rust" do
      for line <- String.split(File.read!("#{__DIR__}/rules/routes.txt"), "\n", trim: true),
          not String.starts_with?(line, "#"),
          server <- [:bandit, :cowboy, :none] do
        line = String.replace(line, ~r/\{(\w+)\}/, ":\\1")
        [method, route, status, outcome, shown] = Enum.map(String.split(line, "|"), &String.trim/1)
        path = String.replace(route, ~r/\/:\w+/, "/any")
        before = outcomes()
        serve(server, route, %{method: method, request_path: path, status: String.to_integer(status)})
        name = "#{method} #{if shown == "", do: route, else: shown}"

        expected =
          case outcome do
            "excused" -> []
            "failed" -> [{name, {:fault, status, nil}}]
            other -> [{name, String.to_atom(other)}]
          end

        assert outcomes() -- before == expand(expected), "#{server}: #{line}"
      end
    end

    test "hides the start of a token in a route that was cut" do
      prefix = String.duplicate("/hooks", 20)
      serve(:bandit, prefix <> "/A1B2C3D4E5F6G7H8", @conn)
      assert [%{name: name}] = Activity.report().work
      assert String.starts_with?(name, "GET #{prefix}/***")
      refute name =~ "A1B2"
    end

    test "excuses a probe that is answered before the router" do
      for path <- ["/ready", "/orders/7/ready"] do
        emit([:bandit, :request, :start], %{conn: @conn})
        emit([:bandit, :request, :stop], %{conn: %{method: "GET", request_path: path, status: 503}})
      end

      assert outcomes() == expand([{"(no route)", {:fault, "503", nil}}])
    end

    test "does not fail a route for a client's slow upload" do
      for {route, module} <- [{"/upload", Plug.TimeoutError}, {"/hangs", Shop.Timeout}] do
        begin(route)

        emit([:bandit, :request, :exception], %{exception: %{__struct__: module, __exception__: true, plug_status: 408}})
      end

      assert outcomes() == expand([{"GET /upload", :declined}, {"GET /hangs", {:fault, "408", nil}}])
    end

    test "takes a client that leaves during the body for served, and one that left before for abandoned" do
      http2 = Map.put(@conn, :adapter, {Bandit.Adapter, %{transport: %{__struct__: Bandit.HTTP2.Stream}}})
      respond = &emit([:phoenix, :endpoint, :stop], %{conn: %{@conn | status: &1}})

      raise_closed = fn ->
        emit([:phoenix, :router_dispatch, :exception], %{reason: %{__struct__: Bandit.TransportError}})
      end

      disconnect = &emit([:bandit, :request, :stop], %{conn: &1, error: "Unrecoverable error: closed"})

      begin("/video", http2)
      respond.(206)
      assert row("GET /video") == nil
      raise_closed.()
      respond.(500)
      disconnect.(http2)

      begin("/file")
      disconnect.(@conn)

      begin("/upload", %{@conn | method: "POST"})
      raise_closed.()
      respond.(500)
      disconnect.(%{@conn | method: "POST"})

      begin("/slow", http2)
      run = Running.get(self(), :request)
      minute = System.convert_time_unit(60, :second, :native)
      Running.put(:request, %{run | head: {:ok, run.started + minute}})
      disconnect.(http2)

      in_process(fn -> begin("/events", http2) && respond.(200) end)
      tick()
      served = for route <- ["GET /video", "GET /file", "GET /events"], do: {route, :ok}
      assert outcomes() == expand([{"POST /upload", :abandoned}, {"GET /slow", :abandoned} | served])
    end

    test "counts a request once if Bandit has no conn at its start, and none that it cannot parse" do
      emit([:bandit, :request, :start], %{})
      emit([:phoenix, :router_dispatch, :start], %{conn: @conn, route: "/"})
      emit([:phoenix, :router_dispatch, :stop], %{conn: @conn, route: "/"})
      finish(200)
      emit([:bandit, :request, :start], %{})
      emit([:bandit, :request, :stop], %{error: "Header read timeout"})
      assert outcomes() == [{"GET /", :ok}]
      assert :ets.tab2list(Running) == []
    end

    test "marks a forward unless a router below it names the request" do
      conn = Map.put(@conn, :path_info, ["api", "pay"])
      begin("/api", conn) && finish(200)
      begin("/api", conn)
      inner = Map.merge(@conn, %{path_info: ["pay"], script_name: ["api"]})
      emit([:plug, :router_dispatch, :start], %{conn: inner, route: "/pay"})
      finish(200)
      assert outcomes() == [{"GET /api/*", :ok}, {"GET /api/pay", :ok}]
    end

    test "blames a task's step only on the request that awaits it" do
      supervisor = start_supervised!(Task.Supervisor)
      test = self()
      fail = fn -> fetch("mail", {:error, :timeout}) end
      later = fn -> receive do: (:go -> send(test, {:failed, fail.(), Running.current()})) end

      begin("/sign-up")
      {:ok, background} = Task.Supervisor.start_child(supervisor, later)
      forgotten = Task.Supervisor.async_nolink(supervisor, later)
      finish(200)
      begin("/search")

      for pid <- [background, forgotten.pid] do
        send(pid, :go)
        assert_receive {:failed, _, nil}, 60_000
      end

      finish(504)
      assert [%{step: nil}] = row("GET /search").failures

      for {route, run} <- [
            {"/nolink", fn -> Task.await(Task.Supervisor.async_nolink(supervisor, fail), :infinity) end},
            {"/stream", fn -> Stream.run(Task.async_stream([1], fn _ -> fail.() end, timeout: :infinity)) end},
            {"/nested", fn -> Task.await(Task.async(fn -> Task.await(Task.async(fail), :infinity) end), :infinity) end}
          ] do
        begin(route)
        run.()
        finish(502)
        assert [%{step: "a request to mail"}] = row("GET " <> route).failures
      end
    end

    test "counts the jobs that are inserted to run at once" do
      job = %{worker: "Shop.Job", state: "available", conflict?: false}
      emit([:oban, :engine, :insert_job, :stop], %{job: job})
      others = [%{job | state: "scheduled"}, %{job | conflict?: true}]
      emit([:oban, :engine, :insert_all_jobs, :stop], %{jobs: [job, job | others]})
      assert %{is_job: true, inserted: 3, ended: 0} = row("Shop.Job")
    end

    test "counts a request once under a server that emits nothing" do
      conn = %{@conn | status: 503}
      emit([:phoenix, :endpoint, :start], %{conn: conn})
      emit([:phoenix, :router_dispatch, :start], %{conn: conn, route: "/"})
      emit([:phoenix, :endpoint, :stop], %{conn: conn})
      emit([:phoenix, :router_dispatch, :stop], %{conn: conn, route: "/"})
      assert outcomes() == expand([{"GET /", {:fault, "503", nil}}])
    end

    test "keeps the router's outcome if Cowboy's events are off" do
      conn = Map.put(@conn, :adapter, {Plug.Cowboy.Conn, %{pid: self(), streamid: 1}})

      in_process(fn ->
        emit([:plug, :router_dispatch, :start], %{conn: conn, route: "/"})
        emit([:plug, :router_dispatch, :stop], %{conn: conn, route: "/"})
      end)

      wait_until(fn -> tick() && outcomes() != [] end)
      assert outcomes() == [{"GET /", :ok}]
      assert :ets.tab2list(Requests) == []
    end

    test "counts a download once if Cowboy ends it long after its process has gone" do
      stream = %{pid: self(), streamid: 1}
      in_process(fn -> serve(:none, "/video", Map.put(@conn, :adapter, {Plug.Cowboy.Conn, stream})) end)
      wait_until(fn -> tick() && outcomes() != [] end)
      duration = System.convert_time_unit(60, :second, :native)
      emit([:cowboy, :request, :stop], Map.put(stream, :resp_status, 200), %{duration: duration})
      assert outcomes() == [{"GET /video", :ok}]
    end

    test "counts a killed request with the step that failed in its task" do
      in_process(fn ->
        begin("/orders")
        Task.await(Task.async(fn -> fetch("pay.example.com", {:error, :timeout}) end))
        Process.exit(self(), :kill)
      end)

      tick()
      assert outcomes() == expand([{"GET /orders", {:fault, "killed", {"a request to pay.example.com", "timeout"}}}])
      assert :ets.tab2list(Running) == []
    end

    test "takes a dead HTTP/2 stream for a client that has left" do
      conn = Map.put(@conn, :adapter, {Bandit.Adapter, %{transport: %{__struct__: Bandit.HTTP2.Stream}}})
      in_process(fn -> begin("/feed", conn) end)
      tick()
      assert outcomes() == [{"GET /feed", :abandoned}]
    end

    test "takes a dead request for a client that has left if Cowboy's connection has gone too" do
      gone = tap(spawn(fn -> :ok end), fn pid -> wait_until(fn -> not Process.alive?(pid) end) end)

      for {route, connection} <- [{"/left", gone}, {"/killed", self()}] do
        conn = Map.put(@conn, :adapter, {Plug.Cowboy.Conn, %{pid: connection, streamid: 1}})
        in_process(fn -> emit([:plug, :router_dispatch, :start], %{conn: conn, route: route}) end)
      end

      tick()
      tick()
      assert outcomes() == expand([{"GET /left", :abandoned}, {"GET /killed", {:fault, "killed", nil}}])
    end

    test "takes the end of a stream for a failure only if a step has just failed" do
      conn = Map.put(@conn, :adapter, {Bandit.Adapter, %{transport: %{__struct__: Bandit.HTTP2.Stream}}})

      for {route, seconds} <- [{"/old", 60}, {"/new", 0}] do
        in_process(fn ->
          begin(route, conn)
          fetch("a", {:ok, %{status: 404}})
          [{pid, %{request: run}, failure}] = :ets.lookup(Running, self())
          earlier = &(&1 - System.convert_time_unit(seconds, :second, :native))
          run = Map.update!(run, :started, earlier)
          :ets.insert(Running, {pid, %{request: run}, put_elem(failure, 2, earlier.(elem(failure, 2)))})
        end)

        tick()
      end

      killed = {:fault, "killed", {"a request to a", "HTTP 404"}}
      assert outcomes() == expand([{"GET /old", :abandoned}, {"GET /new", killed}])
    end

    test "forgets a task's failure if that task's retry has worked" do
      in_task = &Task.await(Task.async(fn -> for status <- &1, do: fetch("a", {:ok, %{status: status}}) end))

      for {route, tasks} <- [{"/retry", [[503, 200]]}, {"/parallel", [[503], [200]]}] do
        begin(route)
        Enum.each(tasks, in_task)
        finish(500)
      end

      assert [%{step: nil}] = row("GET /retry").failures
      assert [%{step_reason: "HTTP 503"}] = row("GET /parallel").failures
    end

    test "does not fail a span for a cancelled task, a rollback or a client's error" do
      in_process(fn -> emit([:shop, :checkout, :start], %{}) end)
      tick()
      missing = %{__struct__: NotFound, __exception__: true, plug_status: 404}

      for {kind, reason} <- [throw: {DBConnection, make_ref(), :sold_out}, error: missing, error: %KeyError{}] do
        emit([:shop, :checkout, :exception], %{kind: kind, reason: reason})
      end

      assert %{abandoned: 1, ended: 3, faults: 0, panics: 1} = row("shop.checkout")
    end

    test "blames neither a step whose retry has worked nor one of an earlier request" do
      begin("/")
      fetch("a", {:ok, %{status: 503}})
      fetch("a", {:ok, %{status: 200}})
      finish(500)
      begin("/")
      fetch("a", {:ok, %{status: 404}})
      finish(200)
      begin("/")
      finish(500)
      assert row("GET /").failures == [%{reason: "500", step: nil, step_reason: nil, count: 2}]
    end

    test "finds the alert of a failed handshake" do
      error = %{__struct__: Mint.TransportError, reason: {:tls_alert, {:certificate_expired, ~c"text"}}}
      begin("/")
      fetch("a", {:error, %{__struct__: Finch.TransportError, reason: error.reason, source: error}})
      finish(502)
      assert [%{step_reason: "certificate_expired"}] = row("GET /").failures
    end

    test "loses no count between processes" do
      run = fn _ -> for status <- [200, 500], number <- 1..50, do: begin("/#{number}") && finish(status) end
      1..8 |> Task.async_stream(run, max_concurrency: 8, timeout: :infinity) |> Stream.run()
      assert Enum.map(Activity.report().work, &{&1.ended, &1.faults}) == List.duplicate({16, 8}, 50)
    end
  end

  describe "its host" do
    defp odd, do: Enum.random([nil, :a, -1, 500, 1.5, 2 ** 80, "x", <<255>>, <<1::3>>, self(), [1 | 2], {}, %{}, & &1])

    # Returns a copy for each part of a term, in which only that part is odd.
    defp spoil(%{} = map),
      do: [odd() | for({key, value} <- Map.to_list(map), spoilt <- spoil(value), do: %{map | key => spoilt})]

    defp spoil({first, second}), do: [odd(), {odd(), second} | for(spoilt <- spoil(second), do: {first, spoilt})]
    defp spoil(_other), do: [odd()]

    @tag :capture_log
    test "keeps its handlers, sends nothing and stays readable, whatever the metadata" do
      emit([:ecto, :repo, :init], %{opts: [telemetry_prefix: [:shop, :repo]]})
      tick()
      attached = Enum.sort(handlers())
      events = for {_title, _outcomes, events} <- recorded(), event <- events, do: event
      events = with_pids(events, List.duplicate(self(), 10))
      server = Process.whereis(Activity)
      # A handler that waited for the server would now hang.
      :sys.suspend(server)
      :erlang.trace(self(), true, [:send, {:tracer, tracer = spawn_link(fn -> Process.sleep(:infinity) end)}])

      for {_pid, name, _measurements, metadata} <- events, %{} = spoilt <- spoil(metadata) do
        emit(name, spoilt, %{duration: odd()})
      end

      for {name, _config} <- Libraries.events(@spans, []), do: emit(name, %{opts: odd()})
      :erlang.trace(self(), false, [:send])
      {:messages, traces} = Process.info(tracer, :messages)
      assert Enum.reject(traces, &(elem(&1, 4) in [:code_server, Process.whereis(:code_server)])) == []
      :sys.resume(server)
      assert Enum.sort(handlers()) == attached
      tick()
      assert Process.whereis(Activity) == server
      assert [_ | _] = work = Activity.report().work

      for row <- work,
          text <- [row.name | Enum.flat_map(row.failures, &[&1.reason, &1.step || "", &1.step_reason || ""])] do
        assert String.valid?(text)
      end

      for row <- work, do: assert(row.total_ms in 0..(2 ** 63))
    end

    test "has bounded memory for any names" do
      large = String.duplicate("é", 500_000)

      flood = fn range ->
        for number <- range do
          name = "#{number}-" <> binary_part(large, 0, 1000)
          begin(name, %{@conn | method: name})
          fetch(name, {:error, :timeout})
          finish(500)
          emit([:oban, :job, :stop], %{worker: name})
        end
      end

      flood.(1..1000)
      bytes = table_bytes()
      flood.(1001..2000)
      assert table_bytes() <= bytes * 1.01
      work = Activity.report().work
      assert Enum.frequencies_by(work, & &1.kind) == %{route: 501, method: 201}
      assert row("(other routes)").faults == 1500
      assert length(row("(other routes)").failures) == 8
      assert row("(other jobs)").ended == 1800
      assert Enum.all?(work, &(String.valid?(&1.name) and byte_size(&1.name) < 140))
    end

    test "keeps no large binary alive through a part of it" do
      begin(binary_part(:binary.copy("a", 1_000_000), 0, 100))
      assert %{unit: {:route, {:GET, template}}} = Running.get(self(), :request)
      assert :binary.referenced_byte_size(template) == 100
    end

    @tag timeout: 300_000
    test "has a limit for the processes at work, and frees their rows" do
      work = fn -> Activity.Handler.handle([], %{}, %{worker: "Job"}, {:oban, :start}) end
      pids = for _ <- 1..20_010, do: elem(Agent.start(work), 1)
      assert row("Job").running == 20_000
      assert length(row("Job").pids) == 5
      for pid <- pids, do: Process.exit(pid, :kill)
      wait_until(fn -> tick() && :ets.info(Running, :size) == 0 end)
    end

    @tag timeout: 300_000
    test "keeps room for requests when a step fails in very many pages" do
      :sys.suspend(Activity)
      pids = for _ <- 1..20_000, do: elem(Agent.start(fn -> Running.step_failed({:redis, nil}, :closed, true) end), 1)
      begin("/")
      finish(200)
      for pid <- pids, do: Process.exit(pid, :kill)
      :sys.resume(Activity)
      assert outcomes() == [{"GET /", :ok}]
    end

    test "asks no process for a report, since each answer would wait in a busy node's run queue" do
      begin("/")
      {:ok, reader} = Agent.start_link(fn -> Activity.report() end)
      functions = [{:erlang, :is_process_alive, 1}, {:erlang, :process_info, 2}]
      on_exit(fn -> for function <- functions, do: :erlang.trace_pattern(function, false) end)
      for function <- functions, do: :erlang.trace_pattern(function, true)
      :erlang.trace(reader, true, [:call])
      assert %{work: [%{running: 1}]} = Agent.get(reader, fn _ -> Activity.report() end)
      delivered = :erlang.trace_delivered(reader)
      assert_receive {:trace_delivered, _, ^delivered}
      refute_received {:trace, ^reader, :call, _}
    end

    test "finds the dead processes without asking them once its time is up" do
      :sys.suspend(Activity)
      begin("/")
      in_process(fn -> begin("/") end)
      assert [dead] = Running.dead(60_000)
      wait_until(fn -> Running.dead(0) == [dead] end)
      :sys.resume(Activity)
    end

    test "leaves nothing that grows in a long-lived process whose work never ends" do
      round = fn number ->
        begin("/#{rem(number, 10)}", Map.put(@conn, :script_name, ["a"]))
        emit([:phoenix, :router_dispatch, :start], %{conn: Map.put(@conn, :script_name, ["a"]), route: "/b"})
        emit([:shop, :checkout, :start], %{})
        emit([:oban, :job, :start], %{worker: "Job"})
        emit([:broadway, :processor, :message, :exception], %{topology_name: Pipeline, reason: :bad})
        fetch("host#{rem(number, 10)}", {:error, :timeout})
      end

      size = fn -> {length(Process.get()), :erts_debug.flat_size(:ets.tab2list(Running))} end
      Enum.each(1..20, round)
      before = size.()
      Enum.each(21..1000, round)
      assert size.() == before
    end

    test "lets a new failure replace one that has stopped" do
      table = :ets.new(:tally, [])
      for thing <- 1..8, do: assert(Tally.add(table, :group, thing, thing, thing))
      refute Tally.add(table, :group, 9, :new, 9000)
      assert Tally.add(table, :group, 1, 1, 9000)
      assert Tally.add(table, :group, 9, :new, 11_000)
      assert [{1, 2}, {:new, 1}, {3, 1} | _] = Tally.list(table, :group)
    end

    test "restarts after its crash, and the supervisor never notices" do
      stop_supervised!(Activity)

      {:ok, supervisor} =
        Supervisor.start_link([Activity, {Agent, fn -> 1 end}], strategy: :one_for_all, max_restarts: 0)

      children = Supervisor.which_children(supervisor)
      server = Process.whereis(Activity)
      Process.exit(server, :kill)
      begin("/")
      finish(200)
      wait_until(fn -> Process.whereis(Activity) not in [nil, server] end)
      tick()
      begin("/again")
      finish(200)
      assert row("GET /again").ended == 1
      assert Supervisor.which_children(supervisor) == children

      Process.exit(Process.whereis(Keeper), :kill)
      wait_until(fn -> Process.whereis(Activity) == nil end)
      assert {handlers(), filtered()} == {[], []}
      wait_until(fn -> Supervisor.which_children(supervisor) == List.keydelete(children, Activity, 0) end)
    end

    test "takes its handlers, its filter and its tables with it when it stops" do
      tables = tables()
      assert [_] = filtered()
      assert handlers() != []
      stop_supervised!(Activity)
      assert {handlers(), filtered()} == {[], []}
      assert Enum.all?(tables, &(:ets.info(&1) == :undefined))
      assert Activity.report() == nil
    end

    test "counts once if it is started twice" do
      assert Activity.start_link([]) == :ignore
      begin("/")
      finish(200)
      assert outcomes() == [{"GET /", :ok}]
    end

    test "attaches again after telemetry has lost its handlers" do
      :ets.delete_all_objects(:handlers)
      tick()
      begin("/")
      assert row("GET /").running == 1
    end

    test "refuses invalid options" do
      for options <- [[spans: [:shop, :checkout]], [spans: [[]]], [spans: :all], [span: []]] do
        assert_raise ArgumentError, fn -> Activity.start_link(options) end
      end
    end
  end
end
