defmodule Beamline.Level do
  @moduledoc false
  # The level of a peer: one number that says which frames and keys its release knows. `crates/service/src/level.rs` is this
  # module's twin, and lists the levels.

  require Logger

  @current 2
  @oldest 1
  # A peer that is turned away tries again several times a second.
  @warning_interval 10_000

  @type t :: non_neg_integer()

  @doc "Returns the level of this release."
  @spec current() :: t()
  def current, do: @current

  @doc "Returns the level of a peer that names none."
  @spec unnamed() :: t()
  def unnamed, do: 1

  @doc "Returns whether a peer with this level is turned away."
  @spec outdated?(t()) :: boolean()
  def outdated?(level), do: level < @oldest

  @doc """
  Returns the level that has added something, for a module attribute that a branch compares a peer with. That module no longer
  compiles once every supported peer has the level.
  """
  @spec since!(t()) :: t()
  def since!(level) when level <= @oldest,
    do: raise(ArgumentError, "every supported peer has level #{level}; delete the branches that test for it")

  def since!(level) when level > @current,
    do: raise(ArgumentError, "no release has level #{level}; raise the current level")

  def since!(level), do: level

  @doc "Returns why a peer is turned away. It follows the peer's name in a sentence."
  @spec outdated_reason() :: String.t()
  def outdated_reason,
    do: "runs a release of Beamline before 0.1.7, which cannot share a cluster with this one; upgrade it to 0.1.7 first"

  @doc "Logs that a peer is turned away, unless the last such warning is recent. Takes and returns the time of that warning."
  @spec report_outdated(integer() | nil, String.t(), node()) :: integer()
  def report_outdated(warned_at, role, node) do
    now = System.monotonic_time(:millisecond)

    if warned_at == nil or now - warned_at >= @warning_interval do
      Logger.warning("turning #{role} on #{node} away, because it #{outdated_reason()}")
      now
    else
      warned_at
    end
  end
end
