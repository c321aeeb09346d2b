# A small application on the real libraries, whose work fails in every way that `Beamline.Activity` knows.
# The word "secret" is in each path, parameter, query and message.

defmodule Shop.Repo, do: use(Ecto.Repo, otp_app: :shop, adapter: Ecto.Adapters.Postgres)
defmodule Shop.EarlyRepo, do: use(Ecto.Repo, otp_app: :shop, adapter: Ecto.Adapters.Postgres)

defmodule Shop.Migration do
  use Ecto.Migration
  def up, do: Oban.Migration.up()
end

defmodule Shop.NotFound, do: defexception(message: "secret", plug_status: 404)

defmodule Shop.Steps do
  import Ecto.Query

  def run("fine"), do: Shop.Repo.query("SELECT 'secret'")
  def run("raise"), do: Map.fetch!(Map.new(secret: 1), :price)
  def run("missing"), do: raise(Shop.NotFound)
  def run("exit"), do: GenServer.call(spawn(fn -> Process.sleep(50) end), :secret, 0)
  def run("killed"), do: Process.exit(self(), :kill)
  def run("slow"), do: Process.sleep(:infinity)
  def run("table"), do: Shop.Repo.transaction(fn -> Shop.Repo.all(from(job in "oban_jobs", select: job.secret)) end)
  def run("early"), do: Shop.EarlyRepo.query("SELECT secret")
  def run("refused"), do: Req.get("http://localhost:1/secret", retry: false)
  def run("task"), do: Task.await(Task.async(fn -> run("refused") end))
  def run("redis"), do: Redix.command(:cache, ["GET", "secret"])
  def run("status"), do: {:error, Req.get!(Shop.provider("401")).status}
  def run("status2"), do: {:error, Req.get!(Shop.provider("401"), connect_options: [protocols: [:http2]]).status}
  def run("stream"), do: {:error, Req.get!(Shop.provider("401"), into: []).status}
  def run("finch"), do: {:error, Finch.request!(Finch.build(:get, Shop.provider("401")), Req.Finch).status}
  def run("task2"), do: Task.await(Task.async(fn -> run("status2") end))
  def run("retry"), do: run("status") && {:error, Req.get!(Shop.provider("200")).status}

  def run("retry2"),
    do: run("status2") && {:error, Req.get!(Shop.provider("200"), connect_options: [protocols: [:http2]]).status}

  def run("span"), do: :telemetry.span([:shop, :checkout], %{}, fn -> {{:error, 1}, %{error: :sold_out}} end)
  def run("call"), do: Beamline.call(Shop.Stock, :run, ["raise"])
end

defmodule Shop.Stock, do: defdelegate(run(step), to: Shop.Steps)

defmodule Shop.Job do
  use Oban.Worker, max_attempts: 1
  def timeout(job), do: if(job.args["step"] == "slow", do: 10, else: :infinity)
  def perform(%{args: %{"step" => "cancel"}}), do: {:cancel, "secret"}
  def perform(%{args: %{"step" => step}}), do: Shop.Steps.run(step)
end

defmodule Shop.Pipeline do
  use Broadway

  def start_link(_options) do
    # nimble_options 1.2.0 rejects Broadway's default for the transformer.
    producer = [module: {Broadway.DummyProducer, []}, transformer: {__MODULE__, :transform, []}]
    stages = [producer: producer, processors: [default: []], batchers: [default: []]]
    Broadway.start_link(__MODULE__, [name: __MODULE__] ++ stages)
  end

  def transform(message, _options), do: message

  def handle_message(_processor, %{data: "batch"} = message, _context), do: message

  def handle_message(_processor, message, _context) do
    case Shop.Steps.run(message.data) do
      {:ok, _} -> message
      {:error, _} -> Broadway.Message.failed(message, "secret")
    end
  end

  def handle_batch(_batcher, [%{data: "batch"}], _info, _context), do: Shop.Steps.run("raise")
  def handle_batch(_batcher, messages, _info, _context), do: messages
end

defmodule Shop.Controller do
  use Phoenix.Controller, formats: [:json]

  def ready(conn, _params), do: send_resp(conn, 503, "")

  def video(conn, _params) do
    path = Path.join(System.tmp_dir!(), "beamline-video-#{System.pid()}")
    File.open!(path, [:write], &:file.pwrite(&1, 200_000_000, "x"))

    try do
      send_file(conn, 200, path)
    after
      spawn(fn -> Process.sleep(1000) && File.rm(path) end)
    end
  end

  def show(conn, %{"step" => step}),
    do: send_resp(conn, if(match?({:ok, _}, Shop.Steps.run(step)), do: 200, else: 502), "")
end

defmodule Shop.Live do
  use Phoenix.LiveView
  def mount(_params, _session, socket), do: {:ok, socket}
  def handle_event(step, _params, socket), do: {:noreply, tap(socket, fn _ -> Shop.Steps.run(step) end)}
  def handle_info({:run, step}, socket), do: handle_event(step, %{}, socket)
  def render(assigns), do: ~H"<p>secret</p>"
end

defmodule Shop.Channel do
  use Phoenix.Channel
  def join(_topic, _params, socket), do: {:ok, socket}
  def handle_in(step, _params, socket), do: {:reply, :ok, tap(socket, fn _ -> Shop.Steps.run(step) end)}
end

defmodule Shop.Socket do
  use Phoenix.Socket
  channel("room:*", Shop.Channel)
  def connect(_params, socket, _info), do: {:ok, socket}
  def id(_socket), do: nil
end

defmodule Shop.PlugRouter do
  use Plug.Router
  plug(:match)
  plug(:dispatch)
  get("/steps/:step", do: Shop.Controller.show(conn, conn.params))
  match(_, do: send_resp(conn, 401, ""))
end

defmodule Shop.AdminRouter do
  use Phoenix.Router
  get("/steps/:step", Shop.Controller, :show)
end

defmodule Shop.Router do
  use Phoenix.Router
  import Phoenix.LiveView.Router

  pipeline(:broken, do: plug(:break))
  def break(_conn, _options), do: Shop.Steps.run("raise")

  get("/steps/:step", Shop.Controller, :show)
  get("/ready", Shop.Controller, :ready)
  get("/video", Shop.Controller, :video)
  live("/live", Shop.Live)
  forward("/admin", Shop.AdminRouter)
  forward("/plug", Shop.PlugRouter)

  scope "/pipeline" do
    pipe_through(:broken)
    get("/:step", Shop.Controller, :show)
  end
end

defmodule Shop.Provider do
  def init(options), do: options

  def call(%{path_info: ["secret", status]} = conn, _),
    do: Plug.Conn.send_resp(conn, String.to_integer(status), "secret")
end

defmodule Shop.Errors, do: def(render(_template, _assigns), do: %{})

for endpoint <- [Shop.Bandit, Shop.Cowboy] do
  defmodule endpoint do
    use Phoenix.Endpoint, otp_app: :shop
    socket("/live", Phoenix.LiveView.Socket)
    socket("/socket", Shop.Socket)
    plug(Plug.Telemetry, event_prefix: [:phoenix, :endpoint])
    plug(:before_router)
    plug(Shop.Router)

    def before_router(%{path_info: ["early", step]} = conn, _options), do: tap(conn, fn _ -> Shop.Steps.run(step) end)
    def before_router(conn, _options), do: conn
  end
end

defmodule Shop do
  @ports %{bandit: 4701, cowboy: 4702, provider: 4703}
  def port(server), do: @ports[server]
  def provider(status), do: "http://127.0.0.1:#{port(:provider)}/secret/#{status}"

  def start do
    repo = [url: System.fetch_env!("DATABASE_URL"), pool_size: 2, log: false]
    {:ok, _} = Shop.EarlyRepo.start_link([telemetry_prefix: [:early]] ++ repo)
    Ecto.Migrator.up(Shop.EarlyRepo, 1, Shop.Migration, log: false)

    children = [
      {Beamline.Activity, spans: [[:shop, :checkout]]},
      {Shop.Repo, repo},
      {Phoenix.PubSub, name: Shop.PubSub},
      {Redix, host: "127.0.0.1", port: 1, name: :cache},
      {Oban, repo: Shop.Repo, notifier: Oban.Notifiers.Isolated, queues: [default: 1]},
      {Beamline.Replica, module: Shop.Stock, functions: [run: 1]},
      {Beamline.Service, name: Shop.Stock},
      Shop.Pipeline,
      endpoint(Shop.Bandit, Bandit.PhoenixAdapter, :bandit),
      endpoint(Shop.Cowboy, Phoenix.Endpoint.Cowboy2Adapter, :cowboy)
    ]

    {:ok, _} = Supervisor.start_link(children, strategy: :one_for_one)

    # Without Cowboy's telemetry, the provider's requests are no work of this node. It speaks HTTP/1 and HTTP/2.
    {:ok, _} =
      Plug.Cowboy.http(Shop.Provider, [], ip: {127, 0, 0, 1}, port: port(:provider), stream_handlers: [:cowboy_stream_h])

    # An HTTP/2 pool rejects requests until it has connected.
    Req.get!(provider("200"), connect_options: [protocols: [:http2]], retry: fn _, reply -> is_exception(reply) end)
  end

  defp endpoint(module, adapter, server) do
    Application.put_env(:shop, module,
      adapter: adapter,
      server: true,
      http: [ip: {127, 0, 0, 1}, port: port(server)],
      secret_key_base: String.duplicate("k", 64),
      live_view: [signing_salt: "examples"],
      pubsub_server: Shop.PubSub,
      render_errors: [formats: [json: Shop.Errors], layout: false]
    )

    module
  end

  def request(server, path), do: server |> open(path, "connection: close\r\n") |> read_all("")

  def open(server, path, headers) do
    {:ok, socket} = :gen_tcp.connect({127, 0, 0, 1}, port(server), [:binary, active: false])
    :ok = :gen_tcp.send(socket, "GET #{path}?vsn=2.0.0&q=secret HTTP/1.1\r\nhost: shop\r\n#{headers}\r\n")
    socket
  end

  defp read_all(socket, text) do
    case :gen_tcp.recv(socket, 0) do
      {:ok, more} -> read_all(socket, text <> more)
      {:error, _closed} -> text
    end
  end

  def join(server, path, topic, payload) do
    upgrade = "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n"
    socket = open(server, path, upgrade <> "sec-websocket-key: #{Base.encode64(<<0::128>>)}\r\n")
    {:ok, "HTTP/1.1 101" <> _} = :gen_tcp.recv(socket, 0)
    push({socket, topic}, "phx_join", payload)
  end

  def join_live(server) do
    page = request(server, "/live")
    field = &(~r/ #{&1}="([^"]*)"/ |> Regex.run(page) |> List.last())
    payload = %{url: "http://shop/live", session: field.("data-phx-session"), static: field.("data-phx-static")}
    join(server, "/live/websocket", "lv:" <> field.("id"), payload)
  end

  def push({socket, topic} = client, event, payload) do
    text = Jason.encode!(["1", "1", topic, event, payload])
    size = if byte_size(text) < 126, do: <<1::1, byte_size(text)::7>>, else: <<254, byte_size(text)::16>>
    :ok = :gen_tcp.send(socket, [0x81, size, <<0::32>>, text])
    {:ok, _reply} = :gen_tcp.recv(socket, 0)
    client
  end
end
