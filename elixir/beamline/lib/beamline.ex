defmodule Beamline do
  @moduledoc """
  Runs a Rust program under a supervisor, and calls it like a module.

      children = [{Beamline, name: Pricing, crate: "native/pricing"}]

      Pricing.quote(%{sku: "tea", qty: 2})
      #=> {:ok, %{total: 10}}

  `mix beamline.new` creates the crate, and `mix compile.beamline` builds it and generates the module. The program is a
  separate OS process, so it cannot crash or block the VM.

  If the module runs on other nodes instead, start `Beamline.Service` in place of this child. The calls stay the same.
  """

  alias Beamline.{Config, Frame, Reply, Server, Telemetry}
  alias Beamline.Service.Request

  # A stream asks for this many items at a time, and stays at most two batches ahead of its consumer.
  @batch 16

  @typedoc "An option of `call/4` or `stream/4`."
  @type option :: {:timeout, timeout()} | {:key, String.Chars.t()}

  @doc "Returns a child spec for `start_link/1`."
  @spec child_spec(keyword()) :: Supervisor.child_spec()
  def child_spec(options), do: %{id: Keyword.fetch!(options, :name), start: {__MODULE__, :start_link, [options]}}

  @doc """
  Starts the program, and returns when it is ready.

  ## Options

    * `:name` - the module that the program exports. The process is registered under this name. Required.
    * `:crate` - the crate's directory. Its last segment names the program in `priv/beamline`.
    * `:program` - the path of an executable, instead of `:crate`.
    * `:env` - environment variables, as pairs of strings.
    * `:timeout` - the default timeout of a call. Defaults to 5000 ms.
    * `:start_timeout` - the time that the program has to become ready. Defaults to 30 000 ms.
    * `:cancel_timeout` - the time that a cancelled call has to stop before the program is killed. Defaults to 5000 ms.
    * `:node` - a node name, or `[name: name, visibility: visibility]`. With it, the program also joins this node's
      cluster, and serves its module there. The visibility is `:visible` (the default), `:hidden`, or `:rust_only`, which keeps the node out of
      `Node.list/0` but lets the cluster's Rust nodes see each other.
    * `:erl_flags` - `erl` flags for that node, as a string.

  Each timeout can be `:infinity`.
  """
  @spec start_link(keyword()) :: GenServer.on_start()
  def start_link(options) do
    defaults = [env: [], timeout: 5000, start_timeout: 30_000, cancel_timeout: 5000, erl_flags: ""]
    options = Keyword.validate!(options, [:name, :crate, :program, :node | defaults])
    validate_node!(options[:node])
    GenServer.start_link(Server, Map.new(options), name: Keyword.fetch!(options, :name))
  end

  defp validate_node!([{_, _} | _] = node) do
    Keyword.validate!(node, [:name, :visibility])
    node[:name] || raise ArgumentError, "the option :node needs a :name"

    node[:visibility] in [nil, :visible, :rust_only, :hidden] ||
      raise ArgumentError, ":visibility must be :visible, :rust_only or :hidden, not #{inspect(node[:visibility])}"
  end

  defp validate_node!(_name), do: :ok

  @doc """
  Calls a function of a program or a service. The generated module does this for you; call it directly to pass options.

  An error in the function is raised in the caller. Like `GenServer.call/3`, this exits with `{reason, location}` if
  the program is not running, exits, or does not reply in time. A timeout cancels the work. The reason is `:overloaded`
  if the function has reached its limit, and `Beamline.Service` lists the further reasons of a service.

  ## Options

    * `:timeout` - replaces the child's timeout.
    * `:key` - sends all calls with this key to the same replica of a service. A program ignores it.
  """
  @spec call(module(), atom(), list(), [option()]) :: term()
  def call(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    config = Config.get(name)
    {timeout, target} = read_options(options, config)
    location = {name, function, length(arguments)}

    Telemetry.span(config.telemetry?, :call, location, fn ->
      {handle, event} = start(config, :call, location, arguments, timeout, target)
      {:return, value} = Reply.value(event, handle, location)
      value
    end)
  end

  @doc """
  Returns a lazy stream of the items that a Rust function sends to its last argument, a `Sink`. For a service in
  Elixir, the items are those of the enumerable that the function returns.

  Halting the stream cancels the function. The `:timeout` applies to each item, and failures are those of `call/4`.
  """
  @spec stream(module(), atom(), list(), [option()]) :: Enumerable.t()
  def stream(name, function, arguments, options \\ []) when is_atom(function) and is_list(arguments) do
    location = {name, function, length(arguments)}

    open = fn ->
      config = Config.get(name)
      {timeout, target} = read_options(options, config)
      first = fn -> start(config, :stream, location, arguments, timeout, target) end
      span = Telemetry.start(config.telemetry?, :stream, location)
      %{first: first, handle: nil, position: 1, timeout: timeout, span: span}
    end

    Stream.resource(open, &next_item(&1, location), &close_stream/1)
  end

  defp read_options([], config), do: {config.timeout, :any}

  defp read_options(options, config) do
    options = Keyword.validate!(options, [:key, timeout: config.timeout])
    target = if Keyword.has_key?(options, :key), do: {:key, to_string(options[:key])}, else: :any
    {options[:timeout], target}
  end

  # Sends a call, and returns its handle and its first event.
  defp start(config, kind, {name, function, _arity} = location, arguments, timeout, target) do
    id = System.unique_integer([:positive])
    arguments = if kind == :stream, do: arguments ++ [%{beamline_sink: id}], else: arguments
    term = Frame.term({function, arguments})
    demand = if kind == :stream, do: Frame.encode(:demand, id, 2 * @batch), else: []

    case config.service do
      nil ->
        # Unlike a bare name, the tuple does not make `send` raise, so the monitor reports a missing server.
        server = Process.whereis(name) || {name, node()}
        Reply.request(server, id, [Frame.wrap(kind, id, term) | demand], timeout)

      service ->
        request = %Request{service: service, location: location, id: id, kind: kind, term: term, demand: demand}
        Request.send(request, timeout, target, Telemetry.carrier(config.traces?))
    end
  end

  defp next_item(%{handle: nil} = stream, location) do
    {handle, event} = stream.first.()
    emit(event, %{stream | handle: handle, first: nil}, location)
  end

  defp next_item(stream, location), do: emit(Reply.await(stream.handle, stream.timeout), stream, location)

  defp emit(event, %{handle: {server, id, _ref}, position: position} = stream, location) do
    case Reply.value(event, stream.handle, location) do
      {:item, item} ->
        if rem(position, @batch) == 0, do: send(server, {:write, id, Frame.encode(:demand, id, @batch)})
        {[item], %{stream | position: position + 1}}

      {:return, _value} ->
        {:halt, stream}
    end
  end

  defp close_stream(stream) do
    if stream.handle, do: Reply.cancel(stream.handle)
    Telemetry.stop(stream.span)
  end
end
