defmodule Beamline.Migration do
  @moduledoc """
  Creates and upgrades the tables of stored entities in an Ecto migration.

      defmodule Shop.Repo.Migrations.AddBeamline do
        use Ecto.Migration

        def change, do: Beamline.Migration.up(version: 3)
      end

  It runs the same SQL as the hosts do when they start, so it works before and after them, and while they run. With it, the
  test database has the tables too, and the hosts' role needs no right to create them.

  The tables go into the first schema of the connection's `search_path`. Rolling the migration back keeps them and their
  data, since hosts of any release work with a newer schema.
  """

  @compile {:no_warn_undefined, Ecto.Migration}

  @steps ~w(001_tables.sql 002_named_queries.sql 003_checked_answers.sql)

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

    # Given as text, all of the SQL would be logged.
    Ecto.Migration.execute(fn -> Enum.each(Enum.take(@steps, version), &run(repo, &1)) end, fn -> :ok end)
  end

  defp run(repo, step) do
    sql = File.read!(Application.app_dir(:beamline, ["priv", "migrations", step]))
    result = repo.query!(sql, [], log: false, timeout: :infinity)

    # A host goes on without the views' new column, but the application's queries would fail.
    for %{message: "the view " <> _ = message} <- result.messages,
        do: raise("cannot migrate #{inspect(repo)}: #{message}")
  end
end
