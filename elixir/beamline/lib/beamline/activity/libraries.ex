defmodule Beamline.Activity.Libraries do
  @moduledoc false
  # The table of the libraries' events: their names, and the keys that we read. No other module knows a library's metadata.
  # `test/activity/recorded.txt` has these events as the real libraries emit them, with the versions, and
  # `recorded_older.txt` those of older releases.

  alias Beamline.Activity.{Counts, Handler, Reason, Requests, Responses, RouteName}

  @span [:start, :stop, :exception]

  @events [
    {:bandit, [:bandit, :request], @span},
    # Cowboy emits these in the connection's process, which is also their `pid`.
    {:cowboy, [:cowboy, :request], [:stop, :exception]},
    {:plug, [:phoenix, :endpoint], [:start, :stop]},
    {:plug, [:phoenix, :router_dispatch], @span},
    {:plug, [:plug, :router_dispatch], @span},
    {:plug, [:phoenix], [:error_rendered]},
    {:live_mount, [:phoenix, :live_view, :mount], @span},
    {:live_mount, [:phoenix, :live_view, :handle_params], @span},
    {:live_event, [:phoenix, :live_view, :handle_event], @span},
    {:live_event, [:phoenix, :live_component, :handle_event], @span},
    {:channel, [:phoenix], [:channel_joined, :channel_handled_in]},
    {:oban, [:oban, :job], @span},
    {:oban_insert, [:oban, :engine, :insert_job], [:stop]},
    {:oban_insert, [:oban, :engine, :insert_all_jobs], [:stop]},
    {:broadway, [:broadway, :processor, :message], @span},
    {:broadway_batch, [:broadway, :batch_processor], @span},
    {:replica, [:beamline, :serve], @span},
    {:beamline, [:beamline, :call], [:stop, :exception]},
    {:finch, [:finch, :request], @span},
    {:finch_recv, [:finch, :recv], [:stop]},
    {:redix, [:redix, :pipeline], [:stop]},
    # Each repo has its own prefix for its queries.
    {:ecto, [:ecto, :repo], [:init]}
  ]

  @methods ~w(GET POST PUT PATCH DELETE HEAD OPTIONS)

  # A larger body is left out of a request's hash.
  @max_hashed_bytes 16_384

  @protocol_errors [
    Bandit.HTTPError,
    Bandit.TransportError,
    Bandit.HTTP2.Errors.StreamError,
    Bandit.HTTP2.Errors.ConnectionError
  ]

  # The reasons for a 408 if the client has been too slow with its request.
  @slow_uploads [Plug.TimeoutError, Bandit.HTTPError, :request_error, :timeout]

  @typedoc "An event's name, and the first two arguments of `read/3` for it."
  @type event :: {[atom()], {term(), atom()}}

  @doc "Returns the events to handle, with those of the user's spans and of the repos' prefixes."
  @spec events([[atom()]], [[atom()]]) :: [event()]
  def events(spans, repos) do
    spans = for prefix <- spans, do: {{:span, prefix}, prefix, @span}
    repos = for prefix <- repos, do: {:ecto, prefix, [:query]}

    for {source, prefix, endings} <- @events ++ spans ++ repos,
        ending <- endings,
        do: {prefix ++ [ending], {source, ending}}
  end

  @doc "Returns the applications that emit the events of routes and of jobs."
  @spec applications() :: keyword([atom()])
  def applications, do: [routes: [:plug, :cowboy_telemetry], jobs: [:oban]]

  @doc "Returns the libraries' modules that `read/3` calls if they are loaded."
  @spec called_modules() :: [module()]
  def called_modules, do: [Plug.Exception, Plug.Conn.Status]

  @doc "Returns the repos that have started before us, each with its prefix. That is private to the adapter, and may be `nil`."
  @spec running_repos() :: [{atom() | pid(), [atom()] | nil}]
  def running_repos do
    repos = if function_exported?(Ecto.Repo.Registry, :all_running, 0), do: apply(Ecto.Repo, :all_running, []), else: []

    for repo <- repos do
      case apply(Ecto.Adapter, :lookup_meta, [repo]) do
        %{telemetry: {_repo, _log, [_ | _] = event}} -> {repo, Enum.drop(event, -1)}
        _other -> {repo, nil}
      end
    end
  catch
    _class, _stopping -> []
  end

  @doc "Returns the LiveView or the channel that this process runs, if any."
  @spec page() :: module() | nil
  def page do
    case Process.get(:"$initial_call") do
      {view, :mount, 3} -> if function_exported?(view, :__live__, 0), do: view
      {channel, :join, 3} -> if function_exported?(channel, :__intercepts__, 0), do: channel
      _other -> nil
    end
  end

  @doc "Returns whether a logged reason is only a web server's complaint about a client, as any public server has."
  @spec blames_client?(term(), :logger.metadata()) :: boolean()
  def blames_client?(%{__struct__: module}, _meta) when module in @protocol_errors, do: true
  def blames_client?({:deserializing, _reason}, %{domain: [:elixir, :bandit]}), do: true

  # Cowboy reports every exception, and its translator then drops those that stand for a status such as 404.
  def blames_client?({{reason, _stack}, {_plug, :call, [%{__struct__: Plug.Conn}, _options]}}, _meta),
    do: status_of(reason) in 100..499

  def blames_client?(_reason, _meta), do: false

  @doc "Translates an event. Whatever it returns is small, and refers to no part of the metadata. `nil` is an event that does not count."
  @spec read(term(), atom(), map()) :: Handler.action() | Requests.action() | Responses.action() | :unreadable | nil

  # With HTTP/2, a request dies with its connection. Before 1.4.1, Bandit has no `conn` at the start.
  def read(:bandit, :start, metadata),
    do: {:request, {:accept, if(http1?(metadata[:conn]), do: {:fault, :killed}, else: :abandoned)}}

  # With HTTP/1, Bandit only notices that a client has left when it reads the request's body or writes the response.
  def read(:bandit, :stop, %{conn: %{} = conn, error: error}) when error != nil,
    do: {:request, {:disconnect, if(http1?(conn) and conn.method in ~w(GET HEAD), do: :ok, else: :abandoned)}}

  def read(:bandit, :stop, %{conn: %{status: _} = conn}), do: {:request, {:finish, response_of(conn)}}
  # It has no `conn` for a request that it could not parse.
  def read(:bandit, :stop, %{error: _}), do: {:request, {:finish, :ignored}}
  def read(:bandit, :exception, %{exception: reason}), do: {:request, {:finish, raised(reason)}}

  def read(:cowboy, ending, %{pid: pid, streamid: id} = metadata),
    do: {:request, {:finish_stream, {pid, id}, cowboy(ending, metadata)}}

  def read(:plug, :start, %{conn: %{method: method} = conn, route: route}) when is_binary(route),
    do: {:request, {:route, server(conn), method(method), template(route, conn), match?(%{script_name: [_ | _]}, conn)}}

  def read(:plug, :start, %{conn: conn}), do: {:request, {:enter, server(conn)}}
  def read(:plug, :stop, %{conn: %{status: _} = conn}), do: {:request, {:respond, response_of(conn)}}
  def read(:plug, _raised, %{reason: reason}), do: {:request, {:raise, raised(reason)}}

  # Before its socket is connected, a LiveView is part of a request.
  def read(source, ending, %{socket: %{view: view, transport_pid: pid}} = metadata)
      when source in [:live_mount, :live_event] and is_pid(pid) do
    unit = {:page, atom(Map.get(metadata, :component, view))}

    case {source, ending} do
      {_, :start} -> {:start, :page, unit, :abandoned}
      {_, :stop} -> {:stop, :page, unit, :ok}
      {:live_mount, :exception} -> {:stop, :page, unit, raised(metadata[:reason])}
      {:live_event, :exception} -> {:stop, :page, unit, panic(metadata)}
    end
  end

  def read(source, _ending, %{socket: %{transport_pid: nil}}) when source in [:live_mount, :live_event], do: nil

  def read(:channel, _ending, %{socket: %{channel: channel}}), do: {:stop, :page, {:page, atom(channel)}, :ok}

  # If a job's process dies, Oban emits the exception from another process.
  def read(:oban, :start, %{worker: worker}), do: {:start, :job, {:job, text(worker)}, :reported}
  def read(:oban, :stop, %{worker: worker, state: :snoozed}), do: {:stop, :job, {:job, text(worker)}, :declined}
  def read(:oban, :stop, %{worker: worker}), do: {:stop, :job, {:job, text(worker)}, :ok}

  def read(:oban, :exception, %{worker: worker, reason: %{__struct__: Oban.PerformError, reason: reason}}),
    do: {:stop, :job, {:job, text(worker)}, {:fault, Reason.kind(reason)}}

  def read(:oban, :exception, %{worker: worker, reason: %{__struct__: Oban.CrashError, reason: reason}}),
    do: {:stop, :job, {:job, text(worker)}, {:panic, Reason.kind(reason)}}

  def read(:oban, :exception, %{worker: worker} = metadata), do: {:stop, :job, {:job, text(worker)}, panic(metadata)}

  def read(:oban_insert, :stop, %{job: job}), do: inserted([job])
  def read(:oban_insert, :stop, %{jobs: jobs}), do: inserted(jobs)
  # An insert that has failed has no job.
  def read(:oban_insert, :stop, %{changeset: _}), do: nil

  def read(:broadway, ending, %{topology_name: name} = metadata),
    do: span(:message, {:message, atom(name)}, ending, metadata, &message(&1[:message]))

  def read(:broadway_batch, ending, %{topology_name: name} = metadata),
    do: span(:message, {:message, {atom(name), :handle_batch}}, ending, metadata, &batch/1)

  # A replica kills a call whose caller has left or timed out.
  def read(:replica, :start, %{name: name, function: function}),
    do: {:start, :method, {:method, {atom(name), atom(function)}}, :abandoned}

  def read(:replica, ending, %{name: name, function: function} = metadata),
    do: span(:method, {:method, {atom(name), atom(function)}}, ending, metadata, fn _ -> :ok end)

  # A span dies with a cancelled task, and a `throw`, such as a rollback, is caught by the work around it.
  def read({:span, prefix} = unit, :start, _metadata), do: {:start, prefix, unit, :abandoned}
  def read({:span, prefix} = unit, :stop, metadata), do: {:stop, prefix, unit, own_span(metadata)}
  def read({:span, prefix} = unit, :exception, %{kind: :throw}), do: {:stop, prefix, unit, :ok}
  def read({:span, prefix} = unit, :exception, metadata), do: {:stop, prefix, unit, raised(metadata[:reason])}

  def read(:beamline, ending, %{name: name, function: function} = metadata),
    do: {:step, {:call, {atom(name), atom(function)}}, if(ending == :exception, do: Reason.cause(metadata[:reason]))}

  def read(:finch, :start, %{request: request}), do: {:response, {:start, hash(request)}}

  def read(:finch, _ending, %{request: %{host: host}} = metadata),
    do: {:response, {:stop, {:request, text(host)}, finch(metadata)}}

  # The end of the request has the same error.
  def read(:finch_recv, :stop, %{error: error}) when error != nil, do: nil

  def read(:finch_recv, :stop, %{request: %{host: host} = request, status: status}) when is_integer(status),
    do: {:response, {:receive, hash(request), {:request, text(host)}, failing(status)}}

  def read(:redix, :stop, %{connection: _} = metadata),
    do: {:step, {:redis, atom(metadata[:connection_name])}, metadata[:reason] && Reason.cause(metadata[:reason])}

  def read(:ecto, :init, %{opts: options}), do: {:repo, options[:telemetry_prefix]}

  # A rollback follows the query that has failed, and must not take its place.
  def read(:ecto, :query, %{query: "rollback"}), do: nil
  def read(:ecto, :query, %{result: {:error, reason}} = metadata), do: {:step, query(metadata), Reason.cause(reason)}
  def read(:ecto, :query, %{result: _} = metadata), do: {:step, query(metadata), nil}

  def read(_source, _ending, _metadata), do: :unreadable

  defp span(slot, unit, :start, _metadata, _outcome), do: {:start, slot, unit, {:fault, :killed}}
  defp span(slot, unit, :stop, metadata, outcome), do: {:stop, slot, unit, outcome.(metadata)}
  defp span(slot, unit, :exception, metadata, _outcome), do: {:stop, slot, unit, panic(metadata)}

  # A scheduled job is not meant to start yet, and a unique job that conflicts was not inserted.
  defp inserted(jobs),
    do: {:inserted, for(%{state: "available", conflict?: false, worker: worker} <- jobs, do: {:job, text(worker)})}

  defp panic(metadata), do: {:panic, Reason.kind(metadata[:reason])}

  defp own_span(%{error: reason}) when reason not in [nil, false], do: {:fault, Reason.kind(reason)}
  defp own_span(%{result: {:error, reason}}), do: {:fault, Reason.kind(reason)}
  defp own_span(_metadata), do: :ok

  defp message(%{status: {:failed, reason}}), do: {:fault, Reason.kind(reason)}
  defp message(%{status: {_class, reason, _stack}}), do: {:panic, Reason.kind(reason)}
  defp message(_message), do: :ok

  # A large batch nearly always has some bad message.
  defp batch(%{successful_messages: [], failed_messages: [first | _]}), do: message(first)
  defp batch(_metadata), do: :ok

  defp finch(%{result: {:ok, %{status: status}}}) when is_integer(status), do: failing(status)
  defp finch(%{result: {:ok, _accumulator}}), do: :unknown_status
  defp finch(%{result: {:error, reason}}), do: Reason.cause(reason)
  defp finch(%{result: {:error, reason, _accumulator}}), do: Reason.cause(reason)
  defp finch(%{reason: reason}), do: Reason.cause(reason)

  defp failing(status), do: if(status in 400..999, do: status)

  defp hash(request) do
    body = Map.get(request, :body)
    small? = (is_binary(body) or is_list(body)) and :erlang.iolist_size(body) <= @max_hashed_bytes
    :erlang.phash2(if(small?, do: request, else: Map.delete(request, :body)), 0x100000000)
  end

  defp query(%{source: table}) when is_binary(table), do: {:table, text(table)}
  defp query(metadata), do: {:repo, atom(metadata[:repo])}

  # This is a second end for a client that has left during a download.
  defp cowboy(:stop, %{error: {:socket_error, :sendfile_crash, _text}}), do: :ignored
  defp cowboy(:stop, %{error: _, resp_status: :undefined}), do: :abandoned
  defp cowboy(:stop, %{resp_status: status, req: %{method: method, path: path}}), do: response(status, method, path)
  defp cowboy(:stop, %{resp_status: status}), do: response(status)

  defp cowboy(:exception, metadata) do
    status = status(metadata[:resp_status])
    if status in 400..499, do: raised(metadata[:reason], status), else: panic(metadata)
  end

  defp http1?(%{adapter: {_, %{transport: %{__struct__: Bandit.HTTP2.Stream}}}}), do: false
  defp http1?(conn), do: conn != nil

  # Phoenix names a `forward` by its prefix alone. Unless a router follows, that stands for all the routes below it.
  defp template(route, %{path_info: [_ | _] = path}) do
    prefix? =
      length(path) > length(:binary.split(route, "/", [:global, :trim_all])) and not String.contains?(route, "*")

    text(if prefix?, do: String.trim_trailing(route, "/") <> "/*", else: route)
  end

  defp template(route, _conn), do: text(route)

  defp server(%{adapter: {Plug.Cowboy.Conn, %{pid: pid, streamid: id}}}) when is_pid(pid) and is_integer(id),
    do: {:cowboy, {pid, id}}

  defp server(_conn), do: :none

  # A client can send any word as its method.
  for method <- @methods, do: defp(method(unquote(method)), do: unquote(String.to_atom(method)))
  defp method(_other), do: :OTHER

  defp response_of(conn), do: response(conn.status, Map.get(conn, :method), Map.get(conn, :request_path))

  defp response(status, method, path),
    do: if(status(status) == 503 and RouteName.probe?(method, path), do: :not_ready, else: response(status))

  @spec response(term()) :: Counts.outcome()
  defp response(status) do
    case status(status) do
      status when status == 408 or status in 500..999 -> {:fault, status}
      status when status in 400..499 -> :declined
      _other -> :ok
    end
  end

  defp status(status) when is_integer(status), do: status
  defp status(<<a, b, c, _phrase::binary>>), do: (a - ?0) * 100 + (b - ?0) * 10 + c - ?0
  defp status(_none), do: 0

  # An exception can stand for a status such as 404.
  defp raised(%{__struct__: Plug.Conn.WrapperError, reason: reason}), do: raised(reason)
  defp raised(reason), do: raised(reason, status_of(reason))

  defp raised(reason, 408), do: if(Reason.kind(reason) in @slow_uploads, do: :declined, else: response(408))
  defp raised(_reason, status) when status in 100..499, do: response(status)
  defp raised(reason, _status), do: {:panic, Reason.kind(reason)}

  defp status_of(exception) when is_exception(exception) do
    if function_exported?(Plug.Exception, :status, 1),
      do: apply(Plug.Conn.Status, :code, [apply(Plug.Exception, :status, [exception])]),
      else: Map.get(exception, :plug_status)
  catch
    _class, _reason -> nil
  end

  defp status_of(_reason), do: nil

  defp atom(name) when is_atom(name), do: name
  defp atom(_other), do: nil

  defp text(name), do: Counts.clip(name)
end
