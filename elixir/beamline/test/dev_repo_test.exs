defmodule Beamline.DevRepoTest do
  use ExUnit.Case

  import ExUnit.CaptureLog

  alias Beamline.Dev.DatabaseUrl

  @moduletag :tmp_dir

  # As in Ecto 3.14 and 3.15, the pool's options are nested in the spec of the supervisor's only child.
  defmodule Repo do
    def __adapter__, do: Ecto.Adapters.Postgres
    def config, do: [hostname: "configured"]
    def get_dynamic_repo, do: Process.get(__MODULE__, __MODULE__)
    def put_dynamic_repo(name), do: Process.put(__MODULE__, name)
    def query!(_sql, [], _options), do: %{rows: [["search_path", ~S("a b\", c)], ["role", "shop"]]}

    def child_spec(options) do
      start = %{data: {DBConnection.ConnectionPool, :start_link, [{Postgrex.Protocol, [repo: __MODULE__] ++ options}]}}
      pool = %{id: :pool, start: {Agent, :start_link, [List, :wrap, [start]]}}
      name = options[:name] || __MODULE__
      %{id: name, start: {Supervisor, :start_link, [[pool], [strategy: :one_for_one, name: name]]}}
    end
  end

  defp keys(config, folder \\ "."), do: URI.decode_query(URI.parse(DatabaseUrl.postgres(config, [], folder)).query)

  defp prepare(env) do
    %{start: {_, _, [fields]}} = Beamline.Dev.child_spec(crate: ".", repo: Repo, env: [RELEASE_NODE: "a@b"] ++ env)
    runner = struct!(Beamline.Dev.Runner, [program: "shop"] ++ fields)
    Task.await(Task.async(Beamline.Dev.Environment, :prepare, [runner]), :infinity)
  end

  test "asks the running repo and its database" do
    password = {Keyword, :put, [:password, "a b&%"]}
    start_supervised!({Repo, hostname: "db", port: 5, username: "me", database: "shop", configure: password})
    assert {:ok, url} = Beamline.Dev.Repo.database_url(Repo, ".")
    assert "postgres:///?host=db&port=5&user=me&password=a%20b%26%25&dbname=shop&" <> rest = url
    assert URI.decode_query(rest) == %{"options" => ~S(-c search_path="a\ b\\",\ c -c role=shop), "ssl" => "false"}
  end

  test "warns if it cannot find the options of the running pool" do
    start_supervised!(%{id: Repo, start: {Supervisor, :start_link, [[], [strategy: :one_for_one, name: Repo]]}})
    {{:ok, url}, log} = with_log(fn -> Beamline.Dev.Repo.database_url(Repo, ".") end)
    assert url =~ "host=configured"
    assert log =~ "cannot find the options that Beamline.DevRepoTest.Repo runs with"
  end

  test "the node gets the repo's URL, unless it is given one" do
    start_supervised!({Repo, hostname: "db"})

    for {given, expected} <- [{[], "postgres:///?host=db"}, {[{"DATABASE_URL", "sqlite:a"}], "sqlite:a"}] do
      assert {:ok, :a@b, env} = prepare(given)
      assert env.()[:DATABASE_URL] =~ expected
    end
  end

  test "uses the caller's dynamic repo, and never the default one in its place" do
    start_supervised!({Repo, database: "shop"})
    tenant = start_supervised!({Repo, name: :tenant, database: "tenant"})

    for dynamic_repo <- [tenant, :tenant] do
      Repo.put_dynamic_repo(dynamic_repo)
      assert {:ok, _name, env} = prepare([])
      assert env.()[:DATABASE_URL] =~ "dbname=tenant"
    end

    stop_supervised!(:tenant)
    assert prepare([]) == {:error, "the dynamic repo :tenant is not running"}
  end

  test "a failure does not show the password" do
    start_supervised!({Repo, password: "hunter2", configure: &Keyword.fetch!(&1, :region)})
    assert {:error, reason} = Beamline.Dev.Repo.database_url(Repo, ".")
    assert reason =~ "KeyError"
    refute reason =~ "hunter2"
  end

  test "passes on each way to name a server" do
    assert %{"host" => "a,b", "port" => "1,2"} = keys(endpoints: [{"a", 1}, {~c"b", 2}], hostname: "c", port: 3)
    assert keys(socket_dir: "run", hostname: "c")["socket_dir"] == Path.expand("run")
    assert keys(socket: "/run/.s.PGSQL.5")["socket"] == "/run/.s.PGSQL.5"
    assert keys(parameters: [options: "endpoint=a"])["options"] == "endpoint=a"
  end

  test "passes on the TLS options", %{tmp_dir: folder} do
    assert %{"ssl" => "true", "ssl_verify" => "none"} = keys(ssl: [verify: :verify_none])
    assert keys(ssl: true, ssl_opts: [verify: :verify_none])["ssl_verify"] == "none"
    files = keys(ssl: [cacertfile: ~c"ca", certfile: "/cert", keyfile: "/key", server_name_indication: ~c"db"])
    assert %{"sslcert" => "/cert", "sslkey" => "/key", "ssl_server_name" => "db"} = files
    assert files["sslrootcert"] == Path.expand("ca")
    refute files["ssl_verify"]
    assert File.read!(keys([ssl: [cacerts: ["one", {:cert, "two", nil}]]], folder)["sslrootcert"]) =~ ~r/b25l.*dHdv/s
    assert capture_log(fn -> keys(ssl: [key: {:RSAPrivateKey, ""}]) end) =~ "TLS option :key"
  end
end
