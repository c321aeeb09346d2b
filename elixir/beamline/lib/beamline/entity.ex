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

  @typedoc "An option of `call/4` or `cast/4`."
  @type option :: {:timeout, timeout()}

  @doc "Calls an entity, like `GenServer.call/3`. The `:timeout` replaces that of the service's child."
  @spec call(atom(), String.Chars.t(), term(), [option()]) :: term()
  def call(kind, id, request, options \\ []), do: request(kind, :call, id, request, options)

  @doc "Sends a message to an entity's `cast` callback, and returns once its node has queued it."
  @spec cast(atom(), String.Chars.t(), term(), [option()]) :: :ok
  def cast(kind, id, message, options \\ []), do: request(kind, :cast, id, message, options)

  defp request(kind, _function, id, _term, _options) when is_nil(id) or is_list(id) do
    found = if id, do: "a list", else: "nil"
    raise ArgumentError, "the id of a #{inspect(kind)} entity cannot be #{found}; pass a string or a number"
  end

  defp request(kind, function, id, term, options) do
    id = to_string(id)
    Beamline.call(kind, function, [id, term], [{:key, id} | Keyword.validate!(options, [:timeout])])
  end
end
