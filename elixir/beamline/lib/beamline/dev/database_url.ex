defmodule Beamline.Dev.DatabaseUrl do
  @moduledoc false
  # Turns the options of Postgrex into the URL that a store reads.

  require Logger

  # These would need Elixir code in the node, or a copy of a private key on disk.
  @unsupported_tls [:cert, :key, :certs_keys, :password, :verify_fun]

  @doc "Returns the URL, with these settings for the session. CAs that have no file get one in the folder."
  @spec postgres(keyword(), [{String.t(), String.t()}], Path.t()) :: String.t()
  def postgres(config, session, folder) do
    settings = for {name, value} <- session, do: "-c #{name}=#{String.replace(value, ~r/[\s\\]/u, "\\\\\\0")}"

    account = [
      user: config[:username] || System.get_env("PGUSER") || System.get_env("USER"),
      password: config[:password],
      dbname: config[:database],
      options: String.trim_leading(Enum.join([config[:parameters][:options] | settings], " "))
    ]

    all = server(config) ++ account ++ tls(config, folder)
    "postgres:///?" <> URI.encode_query(for({key, value} <- all, "#{value}" != "", do: {key, "#{value}"}), :rfc3986)
  end

  defp server(config) do
    port = config[:port] || System.get_env("PGPORT")

    cond do
      config[:socket] -> [socket: path(config[:socket])]
      config[:socket_dir] -> [socket_dir: path(config[:socket_dir]), port: port]
      all = config[:endpoints] -> [host: join(all, 0), port: join(all, 1)]
      true -> [host: config[:hostname] || System.get_env("PGHOST", "localhost"), port: port]
    end
  end

  defp join(endpoints, index), do: Enum.map_join(endpoints, ",", &elem(&1, index))

  defp tls(config, folder) do
    case config[:ssl] do
      off when off in [nil, false] -> [ssl: false]
      true -> encrypted(config[:ssl_opts] || [], folder)
      options -> encrypted(options, folder)
    end
  end

  defp encrypted(options, folder) do
    for name <- @unsupported_tls, options[name] do
      Logger.warning(
        "Beamline.Dev cannot pass on the repo's TLS option #{inspect(name)}; " <>
          "use :certfile, :keyfile and :cacertfile, or put a DATABASE_URL in :env"
      )
    end

    check =
      if options[:verify] == :verify_none, do: [ssl_verify: :none], else: [sslrootcert: authorities(options, folder)]

    client = [sslcert: path(options[:certfile]), sslkey: path(options[:keyfile])]
    [ssl: true, ssl_server_name: options[:server_name_indication]] ++ check ++ client
  end

  defp authorities(options, folder) do
    if options[:cacerts] in [nil, :undefined] do
      path(options[:cacertfile])
    else
      text = Enum.map_join(options[:cacerts], &pem/1)
      file = Path.join(folder, "beamline-ca-#{:erlang.phash2(text)}.pem")
      if File.read(file) != {:ok, text}, do: File.write!(file, text)
      file
    end
  end

  defp pem({:cert, der, _decoded}), do: pem(der)
  defp pem(der), do: "-----BEGIN CERTIFICATE-----\n#{Base.encode64(der)}\n-----END CERTIFICATE-----\n"

  # The node has another working directory.
  defp path(path), do: path && Path.expand(path)
end
