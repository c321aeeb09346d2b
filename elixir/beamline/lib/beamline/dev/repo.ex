defmodule Beamline.Dev.Repo do
  @moduledoc false
  # Asks an Ecto repo how it connects, and its database which schema and role that leads to.

  require Logger

  alias Beamline.Dev.DatabaseUrl

  @compile {:no_warn_undefined, Ecto.Adapters.SQL.Sandbox}

  # The node gets the defaults of the role and the database by itself, and a pooler may refuse any setting.
  @session """
  SELECT name, setting FROM pg_settings WHERE name = 'search_path' AND (source = 'client' OR setting <> reset_val)
  UNION ALL SELECT 'role', current_user::text WHERE current_user <> session_user
  """

  @spec check!(module()) :: :ok
  def check!(repo) do
    case repo.__adapter__() do
      adapter when adapter in [Ecto.Adapters.Postgres, Ecto.Adapters.SQLite3] -> :ok
      other -> raise ArgumentError, "cannot use #{inspect(repo)}: stored entities do not run on #{inspect(other)}"
    end
  end

  @doc "Sets this process's dynamic repo. Any but the default one must be running, because only it knows its options."
  @spec select(module(), atom() | pid()) :: :ok | {:error, String.t()}
  def select(repo, dynamic_repo) do
    default? = dynamic_repo == repo.get_dynamic_repo()
    repo.put_dynamic_repo(dynamic_repo)

    if default? or GenServer.whereis(dynamic_repo) != nil,
      do: :ok,
      else: {:error, "the dynamic repo #{inspect(dynamic_repo)} is not running"}
  end

  @doc "Returns the URL for a store. Call it in a process of its own. It may save the repo's CAs in the folder."
  @spec database_url(module(), Path.t()) :: {:ok, String.t()} | {:error, String.t()}
  def database_url(repo, folder) do
    with_supervisor(repo, fn supervisor ->
      options = configure(pool_options(supervisor, repo) || static_options(repo))

      case repo.__adapter__() do
        Ecto.Adapters.Postgres -> {:ok, DatabaseUrl.postgres(options, session(repo, options), folder)}
        Ecto.Adapters.SQLite3 -> {:ok, "sqlite:" <> Path.expand(options[:database])}
      end
    end)
  catch
    _kind, reason -> {:error, "cannot ask #{inspect(repo)} for its connection: #{describe(reason)}"}
  end

  defp with_supervisor(repo, work) do
    case GenServer.whereis(repo.get_dynamic_repo()) do
      nil -> with_own_instance(repo, work)
      supervisor -> work.(supervisor)
    end
  end

  # It has no name, because the application may be about to start the repo.
  defp with_own_instance(repo, work) do
    Process.flag(:trap_exit, true)
    {:ok, supervisor} = repo.start_link(name: nil, pool_size: 1, pool_count: 1)
    repo.put_dynamic_repo(supervisor)

    try do
      work.(supervisor)
    after
      Supervisor.stop(supervisor)
    end
  end

  # `config/0` lacks the arguments of `start_link/1`, and what `init(:supervisor, _)` adds. The pool's child spec has both,
  # at a depth that depends on the versions of Ecto and DBConnection.
  defp pool_options(supervisor, repo) do
    specs = for {id, _, _, _} <- Supervisor.which_children(supervisor), do: :supervisor.get_childspec(supervisor, id)
    find_options(specs, repo)
  end

  defp find_options([first | rest] = list, repo) do
    if Keyword.keyword?(list) and list[:repo] == repo,
      do: list,
      else: find_options(first, repo) || find_options(rest, repo)
  end

  defp find_options(tuple, repo) when is_tuple(tuple), do: find_options(Tuple.to_list(tuple), repo)
  defp find_options(map, repo) when is_map(map), do: find_options(Map.values(map), repo)
  defp find_options(_other, _repo), do: nil

  defp static_options(repo) do
    Logger.warning(
      "Beamline.Dev cannot find the options that #{inspect(repo)} runs with, and uses its config/0; " <>
        "if that is another database, set DATABASE_URL in the option :env"
    )

    repo.config()
  end

  defp configure(options) do
    options = Keyword.put_new(options, :pool_index, 1)

    case options[:configure] do
      nil -> options
      {module, function, arguments} -> apply(module, function, [options | arguments])
      function -> function.(options)
    end
  end

  defp session(repo, options) do
    if options[:pool] == DBConnection.Ownership, do: Ecto.Adapters.SQL.Sandbox.checkout(repo, sandbox: false)
    for [name, value] <- repo.query!(@session, [], log: false).rows, do: {name, value}
  end

  # Other errors can quote the repo's options, with the password.
  defp describe(%type{} = error) when type in [Postgrex.Error, DBConnection.ConnectionError],
    do: error |> Exception.message() |> String.split(["\n", ". "]) |> hd()

  defp describe(%type{}), do: "it raised #{inspect(type)}"
  defp describe(_reason), do: "it does not start, or its :configure function fails"
end
