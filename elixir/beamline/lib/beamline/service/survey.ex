defmodule Beamline.Service.Survey do
  @moduledoc false
  # How long a replica's calls take on average, including those that still run. `crates/service/src/client/survey.rs` has
  # the same rules, and explains them. Times are in microseconds.

  @min_gap 50_000
  @gap_range 100_000
  @window 32
  @memory 600_000_000
  @max_duration 10_000_000
  @outliers 2
  @recent_factor 3
  @max_recent 5_000_000

  # `running` maps a sampled call's id to its start. `ended` has `{duration, end}` for the others, latest first.
  defstruct next_at: nil, running: %{}, ended: []

  @type t :: %__MODULE__{}

  @doc "Records that a call which is not a stream was sent."
  @spec record_start(t(), integer(), integer()) :: t()
  def record_start(%{next_at: next_at} = survey, _id, now) when is_integer(next_at) and now < next_at, do: survey

  def record_start(survey, id, now) do
    next_at = now + @min_gap + :erlang.phash2({id, now}, @gap_range)
    %{survey | next_at: next_at, running: Map.put(survey.running, id, now)}
  end

  @doc "Records that a call has ended in any way, or was cancelled."
  @spec record_end(t(), integer(), integer()) :: t()
  def record_end(survey, id, now) do
    case Map.pop(survey.running, id) do
      {nil, _running} ->
        survey

      {started, running} ->
        ended = [{min(now - started, @max_duration), now} | survey.ended]
        %{survey | running: running, ended: Enum.take(ended, @window)}
    end
  end

  @doc "Forgets what is too old."
  @spec tick(t(), integer()) :: t()
  def tick(survey, now) do
    overdue = for {id, started} <- survey.running, now >= started + @max_duration, do: id
    survey = Enum.reduce(overdue, survey, &record_end(&2, &1, now))
    %{survey | ended: Enum.filter(survey.ended, fn {_duration, at} -> now < at + @memory end)}
  end

  @doc "Returns the mean duration, and the cautious mean that shows whether the replica lags."
  @spec means(t(), integer()) :: {integer(), integer()}
  def means(survey, now) do
    ages = for {_id, started} <- survey.running, do: now - started
    recent = for {duration, at} <- survey.ended, now < at + min(@recent_factor * duration, @max_recent), do: duration
    durations = Enum.sort(ages ++ Enum.map(survey.ended, &elem(&1, 0)), :desc)
    cap = Enum.at(durations, @outliers, 0)
    capped = durations |> Enum.map(&min(&1, cap)) |> Enum.sum()
    count = length(durations)
    {div(Enum.sum(durations), max(count, 1)), min(Enum.max([0 | ages ++ recent]), div(capped, max(count, @window)))}
  end
end
