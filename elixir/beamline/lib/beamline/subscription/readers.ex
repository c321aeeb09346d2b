defmodule Beamline.Subscription.Readers do
  @moduledoc false
  # Starts one reader for each topic. Subscriptions outlive a restart of their `Beamline.Service`, so this process starts on
  # first use and belongs to no supervisor, like `Beamline.Scope`.

  use GenServer

  alias Beamline.Subscription.Reader

  @doc "Returns a topic's reader. It can be about to exit, so monitor it."
  @spec ensure_started(Reader.topic()) :: pid()
  def ensure_started(topic) do
    if Process.whereis(__MODULE__) == nil, do: GenServer.start(__MODULE__, nil, name: __MODULE__)
    GenServer.call(__MODULE__, {:reader, topic}, :infinity)
  catch
    :exit, {reason, _call} when reason in [:noproc, :killed] -> ensure_started(topic)
  end

  @impl true
  def init(nil) do
    # An application that stops kills the processes that have its group leader.
    Process.group_leader(self(), Process.whereis(:init))
    Process.flag(:trap_exit, true)
    {:ok, %{readers: %{}, topics: %{}}}
  end

  @impl true
  def handle_call({:reader, topic}, _from, state) do
    state = if is_map_key(state.readers, topic), do: state, else: start_reader(state, topic)
    {:reply, state.readers[topic], state}
  end

  @impl true
  def handle_info({:EXIT, reader, _reason}, state) do
    {topic, topics} = Map.pop(state.topics, reader)
    {:noreply, %{readers: Map.delete(state.readers, topic), topics: topics}}
  end

  def handle_info(_other, state), do: {:noreply, state}

  defp start_reader(state, topic) do
    {:ok, reader} = GenServer.start_link(Reader, topic)
    %{readers: Map.put(state.readers, topic, reader), topics: Map.put(state.topics, reader, topic)}
  end
end
