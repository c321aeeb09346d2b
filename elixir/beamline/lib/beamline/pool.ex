defmodule Beamline.Pool do
  @moduledoc false
  # Several runs of one program under one name. Callers choose a member themselves, from the loads that the members publish.

  use Supervisor

  alias Beamline.Server

  # The load of a member whose program is not running.
  @down 2 ** 32

  @type t :: %{members: :ets.tid(), loads: :atomics.atomics_ref(), size: pos_integer()}

  @impl true
  def init(%{pool_size: size} = options) do
    pool = %{
      members: :ets.new(__MODULE__, [:public, read_concurrency: true]),
      loads: :atomics.new(size, []),
      size: size
    }

    children =
      for index <- 1..size do
        put_load(pool, index, :down)
        %{id: index, start: {GenServer, :start_link, [Server, %{options | member: {pool, index}}]}}
      end

    Supervisor.init(children, strategy: :one_for_one)
  end

  @doc "Makes the calling process the member with this index."
  @spec join(t(), pos_integer()) :: true
  def join(pool, index), do: :ets.insert(pool.members, {index, self()})

  @spec put_load(t(), pos_integer(), non_neg_integer() | :down) :: :ok
  def put_load(pool, index, :down), do: put_load(pool, index, @down)
  def put_load(pool, index, calls), do: :atomics.put(pool.loads, index, calls)

  @doc "Returns the member with the fewest calls, or the one for a key while that runs. Returns `nil` if the pool is gone."
  @spec choose(t(), :any | {:key, binary()}) :: pid() | nil
  def choose(pool, target) do
    first = :erlang.phash2(if(target == :any, do: :erlang.unique_integer(), else: target), pool.size)
    indexes = for step <- 1..pool.size, do: rem(first + step, pool.size) + 1
    load = &:atomics.get(pool.loads, &1)
    index = if target == :any, do: Enum.min_by(indexes, load), else: Enum.min_by(indexes, &(load.(&1) >= @down))
    :atomics.add(pool.loads, index, 1)
    :ets.lookup_element(pool.members, index, 2)
  rescue
    ArgumentError -> nil
  end
end
