defmodule Beamline.Activity.Server do
  @moduledoc false
  # Owns the tables, keeps the handlers attached, and counts the work whose process has died. No handler sends it anything.

  use GenServer

  require Logger

  alias Beamline.Activity.{
    Counts,
    Errors,
    Handler,
    Libraries,
    LogFilter,
    Reason,
    Requests,
    Responses,
    RouteName,
    Running
  }

  alias Beamline.Activity.{Tally, Unreadable}

  @interval 1000

  @impl true
  def init(spans) do
    Process.flag(:trap_exit, true)
    # Otherwise the first request would wait for the code server.
    :code.ensure_modules_loaded([
      Counts,
      Errors,
      Handler,
      Libraries,
      Reason,
      Requests,
      Responses,
      RouteName,
      Running,
      Tally
    ])

    :code.ensure_modules_loaded(Libraries.called_modules())
    # The processes of an earlier start may both have been killed.
    detach()
    Enum.each([Counts, Errors, Handler, Requests, Responses, Running, Unreadable], & &1.create())
    Enum.each(Libraries.running_repos(), &add_running_repo/1)

    {:ok,
     tick(%{spans: spans, telemetry?: Code.ensure_loaded?(:telemetry), attached: [], dead: MapSet.new(), timer: nil})}
  end

  @impl true
  def handle_info(:tick, state), do: {:noreply, tick(state), :hibernate}
  def handle_info(_other, state), do: {:noreply, state}

  @impl true
  def terminate(_reason, _state), do: detach()

  @doc "Removes the telemetry handlers and the log filter, whichever process has added them."
  @spec detach() :: :ok
  def detach do
    Handler.detach()
    LogFilter.detach()
  end

  defp add_running_repo({repo, nil}) do
    Logger.warning(
      "Beamline.Activity cannot find the telemetry prefix of #{inspect(repo)}, so its queries are no steps; " <>
        "start Beamline.Activity before the repo"
    )
  end

  defp add_running_repo({_repo, prefix}), do: Handler.add_repo(prefix)

  defp tick(state) do
    if state.timer, do: Process.cancel_timer(state.timer)
    LogFilter.attach()
    Running.forget_old_steps()
    Responses.forget_old()
    Unreadable.log_new()
    attached = if state.telemetry?, do: Handler.attach(state.spans, state.attached), else: []
    dead = Handler.count_lost(state.dead)
    %{state | attached: attached, dead: dead, timer: Process.send_after(self(), :tick, @interval)}
  end
end
