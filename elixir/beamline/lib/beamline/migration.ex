defmodule Beamline.Migration do
  @moduledoc """
  Creates and upgrades the tables of stored entities in an Ecto migration.

      defmodule Shop.Repo.Migrations.AddBeamline do
        use Ecto.Migration

        def change, do: Beamline.Migration.up(version: 3)
      end

  It runs the same SQL as the hosts do when they start, so it works before and after them, and while they run. With it, the
  test database has the tables too, and the hosts' role needs no right to create them.

  The tables go into the first schema of the connection's `search_path`, unless a schema on that path has them already. An
  existing store never moves. Hosts and `outbox:` also find it through their `search_path`, so this ignores `--prefix` and
  `:migration_default_prefix`, and warns if they name another schema. It also warns if no host has opened this store yet, and
  another schema has one too.

  The views and the outbox of a new store ignore default privileges. If your application has another role than its migrations,
  grant it `INSERT` on `outbox_to_beamline_v1` before it uses `outbox:`.

  Rolling the migration back keeps the tables and their data, since hosts of any release work with a newer schema.
  """

  require Logger

  @compile {:no_warn_undefined, Ecto.Migration}

  @steps ~w(001_tables.sql 002_named_queries.sql 003_checked_answers.sql)

  # The first host adds the table's only row.
  @stores """
  SELECT nspname::text, pg_relation_size(own.oid) = 0, ARRAY(
    SELECT schemaname::text FROM pg_tables WHERE tablename = relname AND schemaname <> nspname ORDER BY 1 LIMIT 10
  ) FROM pg_class own JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE own.oid = 'beamline_store_v1'::regclass
  """

  @doc """
  Runs the steps of the schema that the database lacks, up to `:version`. The latest is #{length(@steps)}.

  When a release of Beamline adds a step, add another migration with its number. It needs PostgreSQL.
  """
  @spec up(version: pos_integer()) :: :ok
  def up(options) do
    version = Keyword.validate!(options, [:version])[:version]

    version in 1..length(@steps) ||
      raise ArgumentError, ":version must be a number from 1 to #{length(@steps)}, not #{inspect(version)}"

    repo = Ecto.Migration.repo()

    repo.__adapter__() == Ecto.Adapters.Postgres ||
      raise ArgumentError,
            "cannot migrate #{inspect(repo)}: it does not use PostgreSQL; in SQLite, hosts create the tables"

    prefix = Ecto.Migration.prefix() || repo.config()[:migration_default_prefix]

    # Given as text, all of the SQL would be logged.
    Ecto.Migration.execute(fn -> migrate(repo, version, prefix) end, fn -> :ok end)
  end

  defp migrate(repo, version, prefix) do
    steps = @steps |> Enum.take(version) |> Enum.map_join("\n", &read(["migrations", &1]))
    run(repo, String.replace(read(["new_store.sql"]), "-- STEPS", steps))
    [[schema, unused?, others]] = repo.query!(@stores, [], log: false).rows

    if prefix != nil and "#{prefix}" != schema do
      Logger.warning(
        "Beamline.Migration ignores the prefix #{prefix}: the store is in the schema #{schema}, " <>
          "because hosts and the outbox find it through their search_path"
      )
    end

    if unused? and others != [] do
      Logger.warning(
        "#{inspect(repo)} sends its messages to the store in the schema #{schema}, which no host has opened, " <>
          "and there is another one in #{Enum.join(others, ", ")}; give the repo and its hosts the same search_path"
      )
    end
  end

  defp read(path), do: File.read!(Application.app_dir(:beamline, ["priv" | path]))

  defp run(repo, sql) do
    result = repo.query!(sql, [], log: false, timeout: :infinity)

    # A host goes on without the views' new column, but the application's queries would fail.
    for %{message: "the view " <> _ = message} <- result.messages,
        do: raise("cannot migrate #{inspect(repo)}: #{message}")
  end
end
