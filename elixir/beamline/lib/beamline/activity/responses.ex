defmodule Beamline.Activity.Responses do
  @moduledoc false
  # Gives the status of an HTTP response to the work that has made the request.
  #
  # The result of a streamed request, as all of Req's are, is the caller's private accumulator. Only Finch's `recv` event
  # has its status. With HTTP/2, the pool's process emits that, just before or after the request returns, and does not name
  # the caller. So each request waits here under its hash, and equal requests get their statuses in the order of their starts.

  alias Beamline.Activity.{Counts, Running}

  @type step ::
          {:start, hash :: integer()}
          | {:receive, hash :: integer(), Counts.step(), Counts.reason() | nil}
          | {:stop, Counts.step(), Counts.reason() | nil | :unknown_status}
  @type action :: {:response, step()}

  # A row is `{{hash, number}, origin, expiry}`. The key of a process's own request is in its dictionary.
  @table __MODULE__
  @max_requests 20_000
  # A request whose process is killed has no end, and one that is halted has no response.
  @running_ms 300_000
  @returned_ms 100

  @spec create() :: term()
  def create,
    do: :ets.new(@table, [:named_table, :public, :ordered_set, write_concurrency: true, decentralized_counters: false])

  @spec act(step(), page? :: boolean()) :: term()
  def act({:start, hash}, page?) do
    key = {hash, :erlang.unique_integer([:monotonic, :positive])}
    Process.put(@table, key)
    origin = Running.origin(page?)

    if Running.at_work?(origin) and :ets.info(@table, :size) < @max_requests,
      do: :ets.insert(@table, {key, origin, now() + @running_ms})
  end

  def act({:receive, hash, step, reason}, page?) do
    case Process.get(@table) do
      {^hash, _number} ->
        act({:stop, step, reason}, page?)

      _pool ->
        with {^hash, _number} = key <- :ets.next(@table, {hash, 0}),
             [{_key, origin, _expiry}] <- :ets.take(@table, key),
             do: Running.note_step(origin, step, reason)
    end
  end

  def act({:stop, _step, :unknown_status}, _page?),
    do: :ets.update_element(@table, Process.delete(@table), {3, now() + @returned_ms})

  def act({:stop, step, reason}, page?) do
    :ets.delete(@table, Process.delete(@table))
    if reason, do: Running.step_failed(step, reason, page?), else: Running.step_succeeded(step)
  end

  @doc "Removes the requests for which no status can be expected any more."
  @spec forget_old() :: non_neg_integer()
  def forget_old, do: :ets.select_delete(@table, [{{:_, :_, :"$1"}, [{:<, :"$1", now()}], [true]}])

  defp now, do: :erlang.monotonic_time(:millisecond)
end
