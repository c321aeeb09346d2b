defmodule Beamline.Service.Pool do
  @moduledoc false
  # Keeps a link to each member of a service's `pg` group, and publishes the links in a table. Calls do not pass through
  # this process unless they have to wait for a replica.

  use GenServer

  alias Beamline.{Config, Level, Scope}
  alias Beamline.Service.{Choice, Distance, Headroom, Link, Readiness}

  @compile {:no_warn_undefined, {:pg, :monitor, 2}}

  # How often the pool reopens links, and looks at the group if `pg` is too old to report changes. It only
  # ticks while there is a reason to.
  @tick 100

  # How long calls to all replicas wait for a node to list its services.
  @inquiry_timeout 5000

  # `debt` is the number of calls that it takes to refill the retry budget.
  @type service :: %{pool: pid(), table: :ets.tid(), debt: :atomics.atomics_ref(), options: map()}
  @type link :: %{
          pid: pid(),
          node: node(),
          status: :opening | :ready | :frozen,
          load: Choice.load(),
          round_trip: non_neg_integer() | nil,
          packing: Beamline.Packing.version(),
          readiness: Readiness.t(),
          long_polls?: boolean()
        }

  @doc "Returns the links, sorted by node, with a number that grows when they change."
  @spec links(service(), mfa()) :: {non_neg_integer(), [link()]}
  def links(service, location), do: lookup(service, :links, location)

  @doc "Like `links/2`, but only the ready ones, and only what a call needs of them. Each call copies these."
  @spec ready_links(service(), mfa()) :: {non_neg_integer(), [Distance.link()]}
  def ready_links(service, location), do: lookup(service, :ready_links, location)

  defp lookup(service, key, location) do
    :ets.lookup_element(service.table, key, 2)
  rescue
    ArgumentError -> exit({:noproc, location})
  end

  @doc "Waits until the links may differ from this version."
  @spec await_change(service(), non_neg_integer(), timeout(), mfa()) :: :ok | :timeout
  def await_change(service, version, timeout, location) do
    GenServer.call(service.pool, {:await_change, version}, timeout)
  catch
    :exit, {:timeout, _} -> :timeout
    :exit, {reason, _} -> exit({reason, location})
  end

  @doc "Returns the links, and the other connected nodes that may have a replica, each with the deadline to ask it."
  @spec links_and_unknown_nodes(service(), mfa()) :: {[link()], [{node(), integer()}]}
  def links_and_unknown_nodes(service, location), do: call(service, :links_and_unknown_nodes, location)

  @doc "Records that the scope knows a node's groups, and returns the links to that node."
  @spec links_after_answer(service(), node(), mfa()) :: [link()]
  def links_after_answer(service, node, location), do: call(service, {:answered, node}, location)

  defp call(service, request, location) do
    GenServer.call(service.pool, request, :infinity)
  catch
    :exit, {reason, _} -> exit({reason, location})
  end

  @doc "Adds a call's share to the retry budget."
  @spec earn_retries(service()) :: term()
  def earn_retries(%{debt: debt}), do: if(:atomics.get(debt, 1) > 0, do: :atomics.sub(debt, 1, 1))

  @doc "Pays for a retry, or returns `false` if the budget is used up."
  @spec spend_retry(service()) :: boolean()
  def spend_retry(%{debt: debt, options: %{calls_per_retry: cost, retry_budget: budget}}) do
    paid? = :atomics.add_get(debt, 1, cost) <= cost * budget
    if not paid?, do: :atomics.sub(debt, 1, cost)
    paid?
  end

  @impl true
  def init(%{name: name, timeout: timeout} = options) do
    Process.flag(:trap_exit, true)
    table = :ets.new(__MODULE__, read_concurrency: true)
    # `links` maps each member to its link. A link that is retiring is in neither that map nor the table.
    # `asked` has the connected nodes that have answered an inquiry, and the deadlines of those that have not.
    state = %{name: options.group, options: options, table: table, scope: nil, links: %{}, version: 0, waiting: []}
    state = publish(Map.merge(state, %{asked: %{}, ticking?: false, warned_at: nil}))
    :ok = :net_kernel.monitor_nodes(true, node_type: :all)

    Config.forget_modules(name, [])

    Config.put(name,
      timeout: timeout,
      service: %{pool: self(), table: table, debt: :atomics.new(1, []), options: options}
    )

    {:ok, tick(state)}
  end

  @impl true
  def handle_call({:await_change, version}, from, %{version: version} = state),
    do: {:noreply, tick_soon(%{state | waiting: [from | state.waiting]})}

  def handle_call({:await_change, _older}, _from, state), do: {:reply, :ok, state}

  def handle_call(:links_and_unknown_nodes, _from, state) do
    state = follow(state)
    links = Map.values(state.links)
    now = System.monotonic_time(:millisecond)
    nodes = Enum.filter(Node.list(:connected), &(state.options.node in [:any, &1])) -- Enum.map(links, & &1.node)
    asked = Map.new(nodes, &{&1, Map.get(state.asked, &1, now + @inquiry_timeout)})
    unknown = for {node, deadline} <- asked, deadline != :answered and deadline > now, do: {node, deadline}
    {:reply, {links, unknown}, %{state | asked: asked}}
  end

  def handle_call({:answered, node}, _from, state) do
    state = follow(put_in(state.asked[node], :answered))
    {:reply, Enum.filter(Map.values(state.links), &(&1.node == node)), state}
  end

  @impl true
  def handle_info(:tick, state), do: {:noreply, tick(%{state | ticking?: false})}
  def handle_info({:DOWN, _ref, _, _scope, _reason}, state), do: {:noreply, tick_soon(state)}
  def handle_info({change, _node, _info}, state) when change in [:nodeup, :nodedown], do: {:noreply, tick_soon(state)}
  def handle_info({_ref, change, _group, _pids}, state) when change in [:join, :leave], do: {:noreply, follow(state)}
  def handle_info({:status, pid, :retiring}, state), do: {:noreply, remove(state, pid)}
  def handle_info({:EXIT, pid, _reason}, state), do: {:noreply, remove(state, pid)}

  def handle_info({:outdated, node}, state),
    do:
      {:noreply,
       %{state | warned_at: Level.report_outdated(state.warned_at, "a replica of #{inspect(state.name)}", node)}}

  def handle_info({key, pid, value}, state)
      when key in [:status, :packing, :readiness, :long_polls?, :round_trip],
      do: {:noreply, update_link(state, pid, key, value)}

  def handle_info(_other, state), do: {:noreply, state}

  # Waking the callers keeps those that have timed out from piling up.
  defp tick(state) do
    state = %{state | asked: Map.filter(state.asked, fn {node, _answer} -> connected?(node) end)}
    state = state |> watch_scope() |> follow() |> wake_callers()
    if function_exported?(:pg, :monitor, 2), do: state, else: tick_soon(state)
  end

  defp tick_soon(%{ticking?: true} = state), do: state

  defp tick_soon(state) do
    Process.send_after(self(), :tick, @tick)
    %{state | ticking?: true}
  end

  defp watch_scope(state) do
    scope = Scope.ensure_started()
    if scope != state.scope, do: Process.monitor(scope)
    if scope != state.scope and function_exported?(:pg, :monitor, 2), do: :pg.monitor(Scope.name(), state.name)
    %{state | scope: scope}
  end

  defp follow(state) do
    members = Enum.uniq(:pg.get_members(Scope.name(), state.name))
    {kept, left} = Map.split(state.links, members)
    for {_member, link} <- left, do: Link.retire(link.pid)

    # Connecting is left to the application's discovery.
    new =
      for member <- members,
          not is_map_key(kept, member),
          state.options.node in [:any, node(member)],
          connected?(node(member)),
          do: {member, open(member, state.options)}

    put_links(state, Enum.into(new, kept))
  end

  defp connected?(node), do: node == node() or node in Node.list(:connected)

  defp open(member, options) do
    load = Headroom.new_load()
    {:ok, pid} = GenServer.start_link(Link, {self(), member, load, options})

    %{
      pid: pid,
      node: node(member),
      status: :opening,
      load: load,
      round_trip: nil,
      packing: 0,
      readiness: nil,
      long_polls?: false
    }
  end

  defp update_link(state, pid, key, value) do
    update = fn link -> if link.pid == pid, do: %{link | key => value}, else: link end
    put_links(state, Map.new(state.links, fn {member, link} -> {member, update.(link)} end))
  end

  defp remove(state, pid),
    do: state |> put_links(Map.reject(state.links, fn {_member, link} -> link.pid == pid end)) |> tick_soon()

  defp put_links(%{links: links} = state, links), do: state
  defp put_links(state, links), do: publish(%{state | links: links, version: state.version + 1})

  defp publish(state) do
    links = Enum.sort_by(Map.values(state.links), & &1.node)
    any_far? = Distance.any_far?(links)
    for link <- links, do: Headroom.put_wanted(link.load, any_far?)
    ready = for %{status: :ready} = link <- links, do: Map.take(link, [:pid, :load, :round_trip, :packing])
    :ets.insert(state.table, links: {state.version, links}, ready_links: {state.version, ready})
    wake_callers(state)
  end

  defp wake_callers(state) do
    for from <- Enum.reverse(state.waiting), do: GenServer.reply(from, :ok)
    %{state | waiting: []}
  end
end
