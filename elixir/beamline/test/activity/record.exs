# Checks `Beamline.Activity` against the real libraries, and writes their events to recorded.txt for the tests that always
# run. It needs the compiled libraries and an empty PostgreSQL database, and listens on ports 4701 to 4703 of loopback:
#
#     ERL_LIBS=$BEAMLINE_ELIXIR_LIBS DATABASE_URL=ecto://postgres@127.0.0.1/postgres \
#       elixir -pa _build/dev/lib/beamline/ebin test/activity/record.exs

libraries =
  ~w(telemetry plug phoenix phoenix_live_view bandit plug_cowboy cowboy cowboy_telemetry ecto_sql postgrex oban
               broadway finch req redix)a

{:ok, _} = Application.ensure_all_started([:jason, :phoenix_html | libraries])
Logger.configure(level: :error)
Code.require_file("shop.exs", __DIR__)
Code.require_file("helper.exs", __DIR__)
Shop.start()

defmodule Recorder do
  alias Beamline.Activity.{Helper, Libraries}

  # These are the keys that are read, and some that must not be kept.
  @keys ~w(conflict? job jobs req __struct__ __exception__ adapter args channel code commands component conn connection connection_name data duration
           error event exception failed_messages function host kind message method name path pid plug_status postgres query
           reason repo request request_path resp_status result route script_name socket source state status streamid
           successful_messages topology_name transport transport_pid view worker)a

  def start do
    :ets.new(__MODULE__, [:named_table, :public, :ordered_set])
    names = for {name, _config} <- Libraries.events([[:shop, :checkout]], [[:shop, :repo], [:early]]), do: name
    :telemetry.attach_many(__MODULE__, names, &__MODULE__.handle/4, nil)
  end

  # Oban's own queries are not part of any work.
  def handle(_name, _measurements, %{options: [{:oban_conf, _} | _]}, _config), do: :ok

  def handle(name, measurements, metadata, _config),
    do: :ets.insert(__MODULE__, {System.unique_integer([:monotonic]), {self(), name, measurements, metadata}})

  @doc "Runs a scenario, checks what it has added to the counts, and returns it with its events."
  def record({title, run, expected}) do
    :ets.delete_all_objects(__MODULE__)
    before = Helper.outcomes()
    run.()
    added = fn -> Helper.outcomes() -- before end
    Enum.find(1..500, fn _ -> Process.sleep(10) && added.() == Helper.expand(expected) end)
    # A second count of the same work would come from the server's next rounds.
    Process.sleep(if title =~ ~r/cowboy.*(killed|leaves|steps.raise)/, do: 2200, else: 50)
    if added.() != Helper.expand(expected), do: IO.inspect(added.(), label: "WRONG: #{title}")
    Process.put(:pids, %{})
    events = for {_order, event} <- :ets.tab2list(__MODULE__), do: prune(event)
    {added.() == Helper.expand(expected), {title, expected, events}}
  end

  defp prune(pid) when is_pid(pid) do
    Process.put(:pids, Map.put_new(Process.get(:pids), pid, map_size(Process.get(:pids))))
    {:pid, Process.get(:pids)[pid]}
  end

  defp prune(%{__struct__: Plug.Conn} = conn),
    do: conn |> Map.take([:method, :path_info, :request_path, :script_name, :status, :adapter]) |> prune()

  defp prune(%{} = map), do: map |> Map.take(@keys) |> :maps.to_list() |> Map.new(&prune/1)
  defp prune([{module, _name, _arity, _place} | _]) when is_atom(module), do: [{module, :function, 0, []}]
  defp prune([head | tail]), do: [prune(head) | prune(tail)]
  defp prune([]), do: []
  defp prune(tuple) when is_tuple(tuple), do: tuple |> Tuple.to_list() |> prune() |> List.to_tuple()
  defp prune(text) when is_binary(text), do: String.slice(text, 0, 40)
  defp prune(other) when is_atom(other) or is_number(other), do: other
  defp prune(_reference_or_function), do: :opaque
end

route = "GET /steps/:step"
refused = {"a request to localhost", "econnrefused"}
unauthorized = {"a request to 127.0.0.1", "HTTP 401"}
table = {"a query of the table oban_jobs", "undefined_column"}

requests =
  for server <- [:bandit, :cowboy],
      {path, expected} <- [
        {"/steps/fine", {route, :ok}},
        {"/steps/refused", {route, {:fault, "502", refused}}},
        {"/steps/raise", {route, {:panic, "KeyError", nil}}},
        {"/steps/missing", {route, :declined}},
        {"/steps/exit", {route, {:panic, "timeout", nil}}},
        {"/pipeline/fine", {"GET /pipeline/:step", {:panic, "KeyError", nil}}},
        {"/admin/steps/fine", {"GET /admin/steps/:step", :ok}},
        {"/plug/steps/raise", {"GET /plug/steps/:step", {:panic, "KeyError", nil}}},
        {"/secret", {"(no route)", :declined}},
        {"/early/raise", {"(no route)", {:panic, "KeyError", nil}}}
      ],
      do: {"#{server} #{path}", fn -> Shop.request(server, path) end, [expected]}

steps =
  for {step, expected} <- [
        {"table", [{route, {:panic, "Postgrex.Error", table}}]},
        {"early", [{route, {:fault, "502", {"a query through Shop.EarlyRepo", "undefined_column"}}}]},
        {"redis", [{route, {:fault, "502", {"a Redix command to :cache", "closed"}}}]},
        {"status", [{route, {:fault, "502", unauthorized}}]},
        {"status2", [{route, {:fault, "502", unauthorized}}]},
        {"stream", [{route, {:fault, "502", unauthorized}}]},
        {"finch", [{route, {:fault, "502", unauthorized}}]},
        {"retry", [{route, {:fault, "502", nil}}]},
        {"retry2", [{route, {:fault, "502", nil}}]},
        {"span",
         [
           {route, {:fault, "502", {"the span shop.checkout", "sold_out"}}},
           {"shop.checkout", {:fault, "sold_out", nil}}
         ]},
        {"call",
         [
           {route, {:panic, "KeyError", {"a call to Shop.Stock.run", "KeyError"}}},
           {"Shop.Stock.run", {:panic, "KeyError", nil}}
         ]}
      ],
      do: {"step #{step}", fn -> Shop.request(:bandit, "/steps/#{step}") end, expected}

jobs =
  for {step, outcome} <- [
        {"fine", :ok},
        {"cancel", :ok},
        {"refused", {:fault, "Req.TransportError", refused}},
        {"raise", {:panic, "KeyError", nil}},
        {"exit", {:panic, "timeout", nil}},
        {"slow", {:panic, "Oban.TimeoutError", nil}},
        {"killed", {:panic, "killed", nil}}
      ],
      do: {"job #{step}", fn -> Oban.insert!(Shop.Job.new(%{step: step})) end, [{"Shop.Job", outcome}]}

messages =
  for {step, expected} <- [
        {"fine", [{"Shop.Pipeline", :ok}, {"Shop.Pipeline.handle_batch", :ok}]},
        {"refused", [{"Shop.Pipeline", {:fault, "error", refused}}]},
        {"raise", [{"Shop.Pipeline", {:panic, "KeyError", nil}}]},
        {"batch", [{"Shop.Pipeline", :ok}, {"Shop.Pipeline.handle_batch", {:panic, "KeyError", nil}}]}
      ],
      do: {"message #{step}", fn -> Broadway.test_message(Shop.Pipeline, step) end, expected}

opened = [{"GET /live", :ok}, {"(no route)", :ok}, {"Shop.Live", :ok}]
click = &Shop.push(Shop.join_live(:bandit), "event", %{type: "click", event: &1, value: %{}})
push = &Shop.push(Shop.join(&1, "/socket/websocket", "room:secret", %{}), &2, %{})
joined = [{"(no route)", :ok}, {"Shop.Channel", :ok}]

pages = [
  {"LiveView event", fn -> click.("fine") end, [{"Shop.Live", :ok} | opened]},
  {"LiveView crash", fn -> click.("table") end, [{"Shop.Live", {:panic, "Postgrex.Error", table}} | opened]},
  {"channel", fn -> push.(:cowboy, "fine") end, [{"Shop.Channel", :ok} | joined]}
]

crash_views = fn ->
  Shop.join_live(:bandit)

  for pid <- Process.list(),
      :proc_lib.translate_initial_call(pid) == {Shop.Live, :mount, 3},
      do: send(pid, {:run, "raise"})
end

leave = fn ->
  :gen_tcp.close(tap(Shop.open(:cowboy, "/steps/slow", ""), fn _ -> Process.sleep(200) end))
end

crashed = {"Shop.Live", {:panic, "KeyError", nil}}

# These depend on more than events, so a replay cannot show them.
live_only = [
  {"bandit killed", fn -> Shop.request(:bandit, "/steps/killed") end, [{route, {:fault, "killed", nil}}]},
  {"cowboy killed", fn -> Shop.open(:cowboy, "/steps/killed", "") end, [{route, {:fault, "500", nil}}]},
  {"task", fn -> Shop.request(:bandit, "/steps/task") end, [{route, {:fault, "502", refused}}]},
  {"HTTP/2 in a task", fn -> Shop.request(:bandit, "/steps/task2") end, [{route, {:fault, "502", unauthorized}}]},
  {"LiveView handle_info", crash_views, [crashed, crashed | opened]},
  {"channel crash", fn -> push.(:bandit, "table") end, [{"Shop.Channel", {:panic, "Postgrex.Error", table}} | joined]}
]

# The server attaches to a new repo in its next round.
Process.sleep(1500)
Recorder.start()

watch = fn server ->
  socket = Shop.open(server, "/video", "")
  {:ok, "HTTP/1.1 200" <> _} = :gen_tcp.recv(socket, 0)
  Process.sleep(200)
  :gen_tcp.close(socket)
end

viewers =
  for server <- [:bandit, :cowboy], do: {"#{server} viewer leaves", fn -> watch.(server) end, [{"GET /video", :ok}]}

probes = for server <- [:bandit, :cowboy], do: {"#{server} /ready", fn -> Shop.request(server, "/ready") end, []}
leaving = [{"cowboy client leaves", leave, [{route, :abandoned}]} | viewers ++ probes]
recorded = Enum.map(requests ++ leaving ++ steps ++ jobs ++ messages ++ pages, &Recorder.record/1)
# A route keeps 8 ways to fail, and only replaces one that is 10 s old.
Process.sleep(10_000)
results = recorded ++ Enum.map(live_only, &Recorder.record/1)
wrong = Enum.count(results, &(not elem(&1, 0)))
IO.puts("#{length(results)} scenarios, #{wrong} wrong")
if wrong > 0 or inspect(Beamline.Activity.report().work, limit: :infinity) =~ "secret", do: System.halt(1)

if (unreadable = Beamline.Activity.Unreadable.all()) != [], do: raise("cannot read #{inspect(unreadable)}")

show = &inspect(&1, limit: :infinity, structs: false, custom_options: [sort_maps: true])
versions = for name <- libraries, do: "#   #{name} #{Application.spec(name, :vsn)}\n"

scenarios =
  for {_right, {title, expected, events}} <- recorded,
      do: "{#{show.(title)}, #{show.(expected)}, [\n#{Enum.map_join(events, ",\n", &("  " <> show.(&1)))}]}"

File.write!(Path.join(__DIR__, "recorded.txt"), [
  "# Written by record.exs, as `{title, outcomes, [{process, event, measurements, metadata}]}`, with:\n",
  versions,
  "[\n#{Enum.join(scenarios, ",\n")}\n]\n"
])
