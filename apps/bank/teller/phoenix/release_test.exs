# This needs LiveView and Bandit. It gives the tutorial's variables to an endpoint with the
# production settings of `mix phx.new` 1.8.19.
{:ok, _} = Application.ensure_all_started(:phoenix_live_view)
{:ok, _} = Application.ensure_all_started(:bandit)
Logger.configure(level: :warning)

defmodule TellerWeb.Endpoint do
  use Phoenix.Endpoint, otp_app: :teller

  socket("/live", Phoenix.LiveView.Socket)
end

defmodule Teller.ReleaseTest do
  use ExUnit.Case

  @tutorial Path.expand("../../../../docs/tutorial/phoenix.md", __DIR__)

  defp section, do: @tutorial |> File.read!() |> String.split("## A release") |> List.last()

  test "the page's socket is accepted" do
    variables = Map.new(Regex.scan(~r/(\w+)=(\S+)/, section()), &List.to_tuple(tl(&1)))
    [_link, origin] = Regex.run(~r{<(http://[^/]+)/accounts/ada>}, section())

    Application.put_env(:teller, TellerWeb.Endpoint,
      adapter: Bandit.PhoenixAdapter,
      server: true,
      url: [host: variables["PHX_HOST"] || "example.com", port: 443, scheme: "https"],
      http: [ip: {127, 0, 0, 1}, port: 0],
      secret_key_base: String.duplicate("k", 64)
    )

    start_supervised!(TellerWeb.Endpoint)
    {:ok, {address, port}} = TellerWeb.Endpoint.server_info(:http)
    {:ok, socket} = :gen_tcp.connect(address, port, [:binary, active: false])

    :gen_tcp.send(socket, [
      "GET /live/websocket?vsn=2.0.0 HTTP/1.1\r\nhost: localhost\r\norigin: #{origin}\r\n",
      "connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-version: 13\r\n",
      "sec-websocket-key: #{Base.encode64(<<0::128>>)}\r\n\r\n"
    ])

    assert {:ok, "HTTP/1.1 101" <> _} = :gen_tcp.recv(socket, 0)
  end

  # The scripts import hooks that the compiler writes, and a release copies the digested files.
  test "the assets are built after the code and before the release" do
    tasks = for [_line, task] <- Regex.scan(~r/^MIX_ENV=prod mix (\S+)$/m, section()), do: task
    assert tasks == ["compile", "assets.deploy", "release"]
  end
end
