# A tracker that Rust nodes share, and a summary of what it lists.

{:ok, _} = Application.ensure_all_started(:phoenix_pubsub)
Logger.configure(level: :warning)

# The default adapter, with the name that it reports while a VM has none.
defmodule Unnamed do
  def node_name(_adapter), do: :nonode@nohost
  defdelegate child_spec(options), to: Phoenix.PubSub.PG2
  defdelegate broadcast(adapter, topic, message, dispatcher), to: Phoenix.PubSub.PG2
  defdelegate direct_broadcast(adapter, node, topic, message, dispatcher), to: Phoenix.PubSub.PG2
end

defmodule Online do
  use Phoenix.Tracker

  def start(options) do
    {adapter, options} = Keyword.pop(options, :adapter, Phoenix.PubSub.PG2)
    options = [name: Online, pubsub_server: :my_pubsub] ++ options

    children = [
      {Phoenix.PubSub, name: :my_pubsub, adapter: adapter},
      %{id: Online, start: {Phoenix.Tracker, :start_link, [Online, [], options]}}
    ]

    {:ok, _} = Supervisor.start_link(children, strategy: :one_for_one, max_restarts: 0)
    :ok
  end

  def init(_options), do: {:ok, nil}
  def handle_diff(_diff, state), do: {:ok, state}

  # Tracks a process in each room.
  def join(key, rooms) do
    pid = spawn(fn -> Process.sleep(:infinity) end)
    for room <- 0..(rooms - 1), do: {:ok, _} = Phoenix.Tracker.track(Online, pid, "room:#{room}", key, %{version: 0})
    pid
  end

  def update(pid, key, rooms, version) do
    for room <- 0..(rooms - 1),
        do: {:ok, _} = Phoenix.Tracker.update(Online, pid, "room:#{room}", key, %{version: version})

    :ok
  end

  # Returns the distinct lists of all rooms, such as ["ada=0 bob=1"].
  def lists(rooms) do
    Enum.uniq(for room <- 0..(rooms - 1), do: list("room:#{room}"))
  end

  defp list(topic) do
    entries = for {key, meta} <- Phoenix.Tracker.list(Online, topic), do: "#{key}=#{meta.version}"
    entries |> Enum.sort() |> Enum.join(" ")
  end
end
