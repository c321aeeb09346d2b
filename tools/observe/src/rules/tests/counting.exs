# A node whose logger, profile and heaps the counting of errors must not harm. It is loaded after failures.exs.

# A log handler that counts its events.
defmodule Shop.Tally do
  def add(id, config \\ %{}) do
    :persistent_term.put(id, :counters.new(1, []))
    :logger.add_handler(id, __MODULE__, config)
  end

  def log(_, %{id: id}), do: :counters.add(:persistent_term.get(id), 1, 1)
  def count(id), do: :counters.get(:persistent_term.get(id), 1)
end

defmodule Counting do
  require Logger

  # Returns the owner of each filter of a tool.
  def filters do
    handlers = for %{id: id, filters: filters} <- :logger.get_handler_config(), do: {id, filters}

    for {owner, filters} <- [{:primary, :logger.get_primary_config().filters} | handlers],
        {name, _} <- filters,
        to_string(name) =~ "beamline",
        do: owner
  end

  # Setting the flag to read it would disturb the tools.
  def depth, do: nest(40)
  defp nest(0), do: length(elem(Process.info(self(), :current_stacktrace), 1))
  defp nest(left), do: hd(Enum.map([left - 1], &nest/1))

  # Returns whether the depth is the usual one in most of 200 readings.
  def mostly_shallow? do
    Enum.count(1..200, fn _ -> Process.sleep(10) && depth() == 8 end) > 100
  end

  def log(level, count), do: Enum.each(1..count, fn _ -> :logger.log(level, "a line") end)

  def chatter do
    spawn(fn -> Enum.each(Stream.interval(100), fn _ -> log(:warning, 3000) end) end)
  end

  def profiled, do: for({{_, name, _}, _} <- elem(:cprof.analyse(Shop.Catalog), 2), do: name)

  # Each session fills its heap nearly to the brim, so that describing its error takes a collection.
  def start_sessions do
    for _ <- 1..8 do
      spawn(fn ->
        items = Enum.to_list(1..20_000)
        :erlang.garbage_collect()
        {:garbage_collection_info, info} = Process.info(self(), :garbage_collection_info)
        :erlang.make_tuple(max(0, info[:heap_block_size] - info[:heap_size] - 4000), 0)
        receive do: (:fail -> Logger.error("cannot refresh"))
        receive do: ({:items, from} -> send(from, items))
      end)
    end
  end

  # It logs while it is small, and then loads so much that a full collection would exceed its limit.
  def start_limited do
    caller = self()

    spawn(fn ->
      Process.register(self(), :limited)
      Process.flag(:max_heap_size, %{size: 200_000, kill: true, error_logger: false})
      Logger.error("no cache")
      items = :lists.seq(1, 40_000)
      send(caller, :loaded)
      receive do: ({:items, from} -> send(from, items))
    end)

    receive do: (:loaded -> :ok)
  end

  def words(pids), do: Enum.sum(for pid <- pids, do: elem(Process.info(pid, :total_heap_size), 1))

  # The large value is small in its process, because its parts are shared. A copy would take 256 MiB.
  def fail_with_shared_value do
    large = Enum.reduce(1..23, "secret-4711", fn _, part -> {:part, part, part} end)
    stack = [{Shop.Catalog, :title, [large], [file: [large], line: 1]}]
    reason = {{:badmatch, {:error, {:too_large, large, [large]}}}, {GenServer, :call, [Shop.Rates, large]}}
    :logger.error("crashed", %{crash_reason: {reason, stack}})
    elem(Process.info(self(), :total_heap_size), 1)
  end
end
