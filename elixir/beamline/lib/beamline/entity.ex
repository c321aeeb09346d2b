defmodule Beamline.Entity do
  @moduledoc """
  Calls entities: Rust servers, one per id, that run somewhere in the cluster and start on first use.

      children = [{Beamline.Service, name: :room}]

      Beamline.Entity.call(:room, "lobby", {:post, %{text: "hello"}})
      #=> {:ok, 1}

  The name is the kind that the Rust nodes host. An id is anything that `to_string/1` accepts, except `nil` and lists:
  as text, they would lead different callers to one entity.

  A call exits like any call to a `Beamline.Service`. If the host cannot reach the entity, the call raises the Erlang error
  `{:entity, kind, message}`. It did not run if `kind` is `:unavailable`, `:overloaded`, `:not_understood`, `:start_failed`
  or `:invalid_request`. A call that has not started shortly before its timeout is dropped.
  """

  alias Beamline.StoredCall

  @typedoc "An option of `call/4` or `cast/4`."
  @type option :: {:timeout, timeout()}

  @typedoc "An option of a call to a stored entity."
  @type stored_option :: option() | {:idempotency_key, String.Chars.t() | nil}

  @typedoc "A stored entity's event. `:data` is its JSON as maps with string keys, and `:name` is that of its Rust type."
  @type event :: %{number: pos_integer(), cursor: String.t(), name: String.t(), data: term()}

  @doc """
  Calls an entity, like `GenServer.call/3`.

  ## Options

    * `:timeout` - replaces that of the service's child. With a key, it defaults to 30 000 ms.
    * `:idempotency_key` - lets a request to a stored entity take effect at most once, and retries it through a failover. A
      repeat gets the first reply, and another request with the same key raises `{:entity, :invalid_request, message}`.
  """
  @spec call(atom(), String.Chars.t(), term(), [stored_option()]) :: term()
  def call(kind, id, request, options \\ []) do
    id = id!(kind, id)

    case options |> Keyword.validate!([:timeout, :idempotency_key]) |> Keyword.pop(:idempotency_key) do
      {nil, options} -> Beamline.call(kind, :call, [id, request], [{:key, id} | options])
      {key, options} -> StoredCall.call(kind, id, request, to_string(key), options)
    end
  end

  @doc "Sends a message to an entity's `cast` callback, and returns once its node has queued it."
  @spec cast(atom(), String.Chars.t(), term(), [option()]) :: :ok
  def cast(kind, id, message, options \\ []) do
    id = id!(kind, id)
    Beamline.call(kind, :cast, [id, message], [{:key, id} | Keyword.validate!(options, [:timeout])])
  end

  @doc """
  Returns an endless stream of a stored entity's `t:event/0`s, in order and without a gap.

  It raises `{:entity, :expired, message}` if the next event has expired, and `{:entity, :restored, message}` if the store no
  longer has the last one that was read.

  ## Options

    * `:after` - the cursor or the number of the last event that you have. Defaults to 0.
    * `:timeout` - how long the entity can be unavailable. Defaults to 30 000 ms, and is at least 2000.
  """
  @spec events(atom(), String.Chars.t(), [option() | {:after, String.t() | non_neg_integer()}]) :: Enumerable.t()
  def events(kind, id, options \\ []) do
    {cursor, options} = options |> Keyword.validate!([:timeout, :after]) |> Keyword.pop(:after)
    StoredCall.events(kind, id!(kind, id), to_string(cursor || 0), options)
  end

  defp id!(kind, id) when is_nil(id) or is_list(id) do
    found = if id, do: "a list", else: "nil"
    raise ArgumentError, "the id of a #{inspect(kind)} entity cannot be #{found}; pass a string or a number"
  end

  defp id!(_kind, id), do: to_string(id)
end
