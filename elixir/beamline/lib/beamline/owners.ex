defmodule Beamline.Owners do
  @moduledoc false
  # The resources that were given out through one port or link, with a monitor of each one's owner. The functions that end
  # ownership return the frames that close the values in Rust.

  require Logger

  alias Beamline.Frame

  @first_warning 1000

  # A monitor's message is `{{:owner_down, resource}, ref, :process, pid, reason}`. `calls` has the resources that still
  # belong to each call's caller, and `counts` has each owner's number of resources, with the number for its next warning.
  defstruct resources: %{}, calls: %{}, counts: %{}

  @type t :: %__MODULE__{}

  @spec new() :: t()
  def new, do: %__MODULE__{}

  @doc "Gives a resource to the caller of a call, or closes it if that has given up."
  @spec add(t(), non_neg_integer(), binary(), pid() | nil) :: {iodata(), t()}
  def add(owners, _call, term, nil), do: close(owners, :erlang.binary_to_term(term), 0)

  def add(owners, call, term, caller) do
    resource = :erlang.binary_to_term(term)
    calls = Map.update(owners.calls, call, MapSet.new([resource]), &MapSet.put(&1, resource))
    {[], put(%{owners | calls: calls}, resource, caller, call)}
  end

  @spec give_away(t(), integer(), pid()) :: {:ok | {:error, :closed}, t()}
  def give_away(owners, resource, pid) when is_map_key(owners.resources, resource),
    do: {:ok, move(owners, resource, pid)}

  def give_away(owners, _resource, _pid), do: {{:error, :closed}, owners}

  @doc "Gives away the resources that a call has returned so far."
  @spec give_all(t(), non_neg_integer(), pid()) :: t()
  def give_all(owners, call, pid), do: owners.calls |> Map.get(call, []) |> Enum.reduce(owners, &move(&2, &1, pid))

  @doc "Closes a resource. Rust replies to the call with this id."
  @spec close(t(), integer(), non_neg_integer()) :: {iodata(), t()}
  def close(owners, resource, id), do: {Frame.encode(:close, id, resource), delete(owners, resource)}

  @doc "Closes a resource, unless the monitor is that of an earlier owner."
  @spec owner_down(t(), integer(), reference()) :: {iodata(), t()}
  def owner_down(owners, resource, monitor) do
    case owners.resources do
      %{^resource => {^monitor, _owner, _call}} -> close(owners, resource, 0)
      _other -> {[], owners}
    end
  end

  @doc "Closes the resources of a call whose result did not reach its caller in time."
  @spec abandon(t(), non_neg_integer()) :: {iodata(), t()}
  def abandon(owners, call), do: owners.calls |> Map.get(call, []) |> Enum.map_reduce(owners, &close(&2, &1, 0))

  @doc "Forgets all resources, because their program is gone."
  @spec clear(t()) :: t()
  def clear(owners) do
    for {_resource, {monitor, _owner, _call}} <- owners.resources, do: Process.demonitor(monitor)
    new()
  end

  defp move(owners, resource, pid), do: owners |> delete(resource) |> put(resource, pid, nil)

  defp put(owners, resource, owner, call) do
    monitor = :erlang.monitor(:process, owner, tag: {:owner_down, resource})
    counts = Map.update(owners.counts, owner, {1, @first_warning}, &increment(&1, owner))
    %{owners | resources: Map.put(owners.resources, resource, {monitor, owner, call}), counts: counts}
  end

  defp delete(owners, resource) do
    case Map.pop(owners.resources, resource) do
      {nil, _resources} ->
        owners

      {{monitor, owner, call}, resources} ->
        Process.demonitor(monitor)
        calls = remove_from_call(owners.calls, call, resource)
        %{owners | resources: resources, calls: calls, counts: decrement(owners.counts, owner)}
    end
  end

  defp remove_from_call(calls, nil, _resource), do: calls

  defp remove_from_call(calls, call, resource) do
    rest = MapSet.delete(calls[call], resource)
    if Enum.empty?(rest), do: Map.delete(calls, call), else: %{calls | call => rest}
  end

  defp increment({count, warn_at}, _owner) when count + 1 < warn_at, do: {count + 1, warn_at}

  defp increment({_count, warn_at}, owner) do
    Logger.warning(
      "#{inspect(owner)} owns #{warn_at} Beamline resources, which are not garbage collected; " <>
        "close them with Beamline.Resource.close/1 or using/2"
    )

    {warn_at, 10 * warn_at}
  end

  defp decrement(counts, owner) do
    case counts[owner] do
      {1, _warn_at} -> Map.delete(counts, owner)
      {count, warn_at} -> %{counts | owner => {count - 1, warn_at}}
    end
  end
end
