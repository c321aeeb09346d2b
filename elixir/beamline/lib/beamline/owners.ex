defmodule Beamline.Owners do
  @moduledoc false
  # The resources that were given out through one port or link, with a monitor of each one's owner. The functions that end
  # ownership return the frames that close the values in Rust.

  alias Beamline.Frame

  # A monitor's message is `{{:owner_down, resource}, ref, :process, pid, reason}`.
  @type t :: %{(resource :: integer()) => {reference(), call :: non_neg_integer()}}

  @doc "Gives a resource to the caller of a call, or closes it if that has given up."
  @spec add(t(), non_neg_integer(), binary(), pid() | nil) :: {iodata(), t()}
  def add(owners, call, term, caller) do
    resource = :erlang.binary_to_term(term)

    if is_pid(caller),
      do: {[], Map.put(owners, resource, {:erlang.monitor(:process, caller, tag: {:owner_down, resource}), call})},
      else: close(owners, resource, 0)
  end

  @doc "Closes a resource. Rust replies to the call with this id."
  @spec close(t(), integer(), non_neg_integer()) :: {iodata(), t()}
  def close(owners, resource, id) do
    {owner, owners} = Map.pop(owners, resource)
    if owner, do: Process.demonitor(elem(owner, 0))
    {Frame.encode(:close, id, resource), owners}
  end

  @doc "Closes the resources of a call whose result did not reach its caller in time."
  @spec abandon(t(), non_neg_integer()) :: {iodata(), t()}
  def abandon(owners, call) do
    resources = for {resource, {_monitor, ^call}} <- owners, do: resource
    Enum.map_reduce(resources, owners, &close(&2, &1, 0))
  end

  @doc "Forgets all resources, because their program is gone."
  @spec clear(t()) :: t()
  def clear(owners) do
    for {_resource, {monitor, _call}} <- owners, do: Process.demonitor(monitor)
    %{}
  end
end
