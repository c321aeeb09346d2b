defmodule Beamline.Service.Request do
  @moduledoc false
  # One call on its way through the replicas. It runs in the caller, and has the same rules for retries as
  # `crates/service/src/client/request.rs`.

  alias Beamline.{Deadline, Frame, Packing, Reply}
  alias Beamline.Service.{Choice, Distance, Headroom, Link, Pool, Watchdog}

  @max_milliseconds 0xFFFFFFFF

  # `tried` has the links that rejected the call or failed during it. `rejection` is the failure to report if no other link
  # is left: `:overloaded`, or the exception of a replica that did not understand the call. `ran_on` is the last node
  # where it may have run. `term` is encoded, or is `{codec, request}` if its form depends on the replica. `probe` has
  # the arguments of a call without any effect, with which the `Watchdog` checks whether this one is lost. The kind
  # `:upload` is a call with a source, whose `timeout` applies to each item.
  defstruct [:service, :location, :id, :kind, :term, :deadline, :carrier, :rejection, :ran_on, :probe, :timeout] ++
              [target: :any, demand: [], tried: [], repeats: 0]

  @type t :: %__MODULE__{}
  @type target :: :any | {:key, binary()} | {:only, pid()}

  @doc "Sends the call until a replica runs it, and returns its handle and first event."
  @spec send(t(), timeout(), target(), binary()) :: {Reply.handle() | nil, Reply.event()}
  def send(request, timeout, target, carrier) do
    Pool.earn_retries(request.service)
    now = now()
    route(%{request | timeout: timeout, deadline: deadline(timeout, now), target: target, carrier: carrier}, now)
  end

  @doc "Waits until the service has a replica. Returns the links."
  @spec await_links(t(), timeout()) :: [Pool.link(), ...]
  def await_links(request, timeout), do: await_links(%{request | deadline: deadline(timeout, now())})

  defp await_links(request) do
    case links(request) do
      {version, []} ->
        if await_change(request, version) == :ok, do: await_links(request), else: exit({:no_replica, request.location})

      {_version, links} ->
        links
    end
  end

  defp route(%{target: :any, tried: [], rejection: nil} = request, now) do
    {version, links} = Pool.ready_links(request.service, request.location)

    case Distance.choose(links, now) do
      nil -> retry_after_change(request, version)
      link -> attempt(request, link, version, now)
    end
  end

  defp route(request, now) do
    {version, links} = links(request)

    case choose(request, links, now) do
      %{status: :ready} = link -> attempt(request, link, version, now)
      nil when request.rejection != nil or elem(request.target, 0) == :only -> wait_if_expected(request, links, version)
      _ -> retry_after_change(request, version)
    end
  end

  defp choose(%{target: {:key, _key}, tried: []}, [%{status: :ready} = link], _now), do: link

  defp choose(%{target: :any, tried: tried}, links, now),
    do: Distance.choose(for(%{status: :ready} = link <- links, link.pid not in tried, do: link), now)

  # This waits for a link that is opening, or the key would go to whichever replica answers first.
  defp choose(%{target: {:key, key}} = request, links, _now), do: Choice.by_key(alternatives(request, links), key)

  defp choose(%{target: {:only, pid}, tried: tried}, links, _now),
    do: Enum.find(links, &(&1.pid == pid and pid not in tried))

  defp alternatives(%{target: {:only, _pid}}, _links), do: []
  defp alternatives(request, links), do: Enum.filter(links, &(&1.status != :frozen and &1.pid not in request.tried))

  defp alternative?(request), do: alternatives(request, elem(links(request), 1)) != []

  defp wait_if_expected(request, links, version) do
    cond do
      alternatives(request, links) != [] -> retry_after_change(request, version)
      request.rejection -> reject(request)
      true -> give_up(request)
    end
  end

  defp attempt(request, link, version, now) do
    timeout = remaining(request, now)
    term = encode(request.term, link)
    hint = if request.kind == :call, do: minus_round_trip(Deadline.limit(timeout), link), else: timeout
    term = if hint < timeout, do: Frame.hint(term, hint), else: term

    frame =
      Frame.call(
        if(request.kind == :stream, do: :stream, else: :call),
        request.id,
        limit(request, timeout),
        request.carrier,
        term
      )

    frames = if request.demand == [], do: frame, else: [frame, request.demand]
    ahead = Choice.add_call(link.load)
    if request.kind == :call and Headroom.wanted?(link.load), do: Headroom.record_start(link.load, now)
    phase = if request.kind == :call, do: {now, ahead}, else: :stream
    {handle, event} = exchange(request, link, {phase, frames}, timeout)
    handle_event(event, handle, request, version)
  end

  # A stream's timeout applies to each item, so the replica has no deadline for it.
  defp limit(%{kind: :call}, remaining) when remaining < @max_milliseconds, do: remaining + 1
  defp limit(%{kind: :upload, timeout: timeout}, _remaining) when timeout < @max_milliseconds, do: timeout + 1
  defp limit(_request, _remaining), do: 0

  # A call must end one round trip before its caller gives up. `hint_for` in Rust's `round_trip.rs` has the same rule.
  defp minus_round_trip(time, %{round_trip: microseconds})
       when is_integer(time) and is_integer(microseconds) and 32 * microseconds > 1000 * time,
       do: max(time - div(microseconds, 1000), 0)

  defp minus_round_trip(time, _link), do: time

  defp exchange(%{probe: nil} = request, link, message, timeout),
    do: Reply.request(link.pid, request.id, message, timeout)

  defp exchange(request, link, message, timeout),
    do: Watchdog.request(link.pid, request.id, message, timeout, &probe(request, &1))

  defp probe(%{service: service, location: {_name, function, _arity} = location, probe: arguments}, timeout) do
    id = System.unique_integer([:positive])
    term = Frame.term({function, arguments})
    probe = %__MODULE__{service: service, location: location, id: id, kind: :call, term: term}

    case send(probe, timeout, :any, "") do
      {_handle, {:return, _term}} ->
        true

      # An entity without a store rejects the probe, also in its turn.
      {_handle, {:raise, {_node, term}}} ->
        match?({:error, {:entity, :not_understood, _message}, _stack}, Frame.value(term))

      {handle, _failure} ->
        if handle, do: Reply.cancel(handle)
        false
    end
  catch
    :exit, _no_replica -> false
  end

  defp encode({codec, request}, link), do: Packing.request(request, codec, link.packing)
  defp encode(term, _link), do: term

  defp handle_event({:rejected, term}, {link, _id, _ref}, request, _version) do
    request = %{request | tried: [link | request.tried]}

    case :erlang.binary_to_term(term) do
      {:draining, _exception} ->
        Link.retire(link)
        retry(request)

      {:not_understood, {:error, {:too_large, _size, _limit}, _stack} = exception} ->
        reject(%{request | rejection: exception})

      # An overloaded replica might understand the call later, so that is the more useful failure.
      {:not_understood, exception} ->
        retry(%{request | rejection: if(request.rejection == :overloaded, do: :overloaded, else: exception)})

      {_overloaded, _exception} ->
        request = %{request | rejection: :overloaded}
        retry? = alternative?(request) and (can_spill?(request, link) or Pool.spend_retry(request.service))
        if retry?, do: retry(request), else: reject(request)
    end
  end

  defp handle_event({:lost, {node, description}} = event, {link, _id, _ref} = handle, request, _version) do
    if repeat?(request, description), do: retry(repeated(request, link, node)), else: {handle, event}
  end

  defp handle_event({:frozen, {node, description}}, {link, _id, _ref} = handle, request, version) do
    if alternative?(repeated(request, link, node)) and repeat?(request, description) do
      Reply.cancel(handle)
      retry(repeated(request, link, node))
    else
      handle |> Reply.await(remaining(request, now())) |> handle_event(handle, request, version)
    end
  end

  # The link did not send the call, and the pool is about to publish why.
  defp handle_event(event, _handle, request, version) when event in [unavailable: nil, down: :normal, down: :noproc],
    do: retry_after_change(request, version)

  defp handle_event(event, handle, _request, _version), do: {handle, event}

  # A retry on a farther replica with room is free, because the near one got more than its share.
  defp can_spill?(%{target: :any} = request, pid) do
    {_version, links} = links(request)
    near = Enum.find(links, &(&1.pid == pid))
    near != nil and Enum.any?(alternatives(request, links), &Distance.can_spill?(near, &1, now()))
  end

  defp can_spill?(_request, _pid), do: false

  # Decides whether a call that may have run goes to another replica, and pays for that.
  defp repeat?(request, description) do
    not match?({:only, _pid}, request.target) and request.repeats < request.service.options.max_repeats and
      idempotent?(request.location, request.kind, description) and Pool.spend_retry(request.service)
  end

  defp idempotent?({_name, function, arity}, _kind, %{idempotent_without_sink: marks}), do: {function, arity} in marks
  defp idempotent?({_name, function, arity}, :stream, %{idempotent: marks}), do: {function, arity + 1} in marks
  defp idempotent?({_name, function, arity}, _call, %{idempotent: marks}), do: {function, arity} in marks

  defp repeated(request, link, node),
    do: %{request | tried: [link | request.tried], repeats: request.repeats + 1, ran_on: node}

  defp retry(request) do
    now = now()
    if remaining(request, now) == 0, do: give_up(request), else: route(request, now)
  end

  defp retry_after_change(request, version) do
    case await_change(request, version) do
      :ok -> retry(request)
      :timeout -> give_up(request)
    end
  end

  defp await_change(request, version),
    do: Pool.await_change(request.service, version, remaining(request, now()), request.location)

  defp give_up(request) do
    cond do
      request.repeats > 0 -> exit({:timeout, request.location})
      request.rejection -> reject(request)
      true -> exit({:no_replica, request.location})
    end
  end

  defp reject(%{ran_on: node} = request) when node != nil, do: exit({{:replica_down, node}, request.location})
  defp reject(%{rejection: :overloaded} = request), do: exit({:overloaded, request.location})
  defp reject(request), do: {nil, {:not_understood, request.rejection}}

  defp links(request), do: Pool.links(request.service, request.location)

  defp now, do: System.monotonic_time(:microsecond)

  defp deadline(:infinity, _now), do: :infinity
  defp deadline(timeout, now) when is_integer(timeout) and timeout >= 0, do: now + 1000 * timeout

  # Returns milliseconds, rounded up.
  defp remaining(%{deadline: :infinity}, _now), do: :infinity
  defp remaining(%{deadline: deadline}, now), do: max(div(deadline - now + 999, 1000), 0)
end
