defmodule Beamline.Activity do
  @moduledoc """
  Counts this node's requests, jobs and logged errors, so that `beamline health` can say what fails and in which step.

      children = [Beamline.Activity, Shop.Repo, ShopWeb.Endpoint]

  It needs no Rust. It listens to the `:telemetry` events that your libraries already emit, and adds a filter, which
  changes nothing, to one log handler. Without `:telemetry`, it only counts logged errors.

  | work | from | fails if it |
  | --- | --- | --- |
  | a route | Phoenix, Plug's router, Bandit, Cowboy | has a status from 500 or a 408, or is killed |
  | a page | LiveView, channels | crashes |
  | a job | Oban | returns an error, raises or times out |
  | a message | Broadway | is marked as failed, or raises |
  | a method | `Beamline.Replica` | raises |
  | a span | the option `:spans` | raises, or ends with `error: reason` or `result: {:error, reason}` in its metadata |

  An exception that stands for a status below 500 fails no route or span, and Bandit's complaints about its clients are
  not counted as errors. Any other 4xx and a job's snooze are counted as declined, and `health` names a route or a job that
  hardly does anything else. It also names a job that is inserted and never starts.

  A client that leaves after its response has begun is no failure. Neither is the 503 of a probe, which is a `GET` or `HEAD`
  without parameters whose path ends in `ready`, `readyz`, `readiness`, `health`, `healthz` or `healthcheck`.

  A failure names the last step that failed in the same process or in a task that it awaits. A step is an Ecto query,
  a request through Finch or Req, a Redix command, a call through this package, or one of your spans.
  Redix does not tell when Redis replies with an error, so only a timeout or a lost connection fails that step.
  Finch does not report a request with Req's `into: :self`. With HTTP/2, equal requests that overlap can swap their statuses.

  If a library changes an event so that it cannot be read, one warning in the log names that event.

  ## What it keeps

  It keeps the names of routes, modules, tables and hosts, and a status, an exception's module or a reason's atom.
  It keeps no path, SQL, parameter or message. A segment of a route that looks like a token never leaves the node.

  | limit | beyond it |
  | --- | --- |
  | 500 routes, and 200 names of each other kind | the rest of that kind share one row |
  | 128 bytes of a name | the name is cut |
  | 8 ways to fail for each name, and 256 logged errors | a new one replaces one that has not occurred for 10 s |
  | 20 000 processes at work | further work is counted without its step, and a request without its route |
  | 20 000 HTTP requests at a time | a further HTTP/2 request through Req is counted without its status |
  | 100 telemetry prefixes of Ecto repos | further repos' queries are not steps |

  If it crashes, it starts counting from zero a second later. Its supervisor never restarts it, so it cannot use up that
  supervisor's restarts. Under `:one_for_all`, it would stay down after another child's crash, so put it elsewhere.
  """

  alias Beamline.Activity.{Keeper, Report}
  alias Beamline.Options

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options), do: %{id: __MODULE__, start: {__MODULE__, :start_link, [options]}, restart: :temporary}

  @doc """
  Starts counting. If this node already counts, it returns `:ignore`, and the first options stay in force.

  ## Options

    * `:spans` - the prefixes of your own `:telemetry.span/3` events, such as `[[:shop, :checkout]]`.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options \\ []) do
    spans = Options.validate!(options, spans: [])[:spans]

    if not (is_list(spans) and Enum.all?(spans, &prefix?/1)) do
      raise ArgumentError,
            ":spans must be a list of event prefixes, such as [[:shop, :checkout]], not #{inspect(spans)}"
    end

    with {:error, {:already_started, _pid}} <- GenServer.start_link(Keeper, Enum.uniq(spans), name: Keeper), do: :ignore
  end

  defp prefix?(prefix), do: match?([_ | _], prefix) and Enum.all?(prefix, &is_atom/1)

  # The tools call this if a process has this module's name. `crates/node/src/activity/report.rs` describes the reply.
  @doc false
  @spec report() :: map() | nil
  def report do
    Report.build()
  rescue
    # The tables have gone with their owner.
    ArgumentError -> nil
  end
end
