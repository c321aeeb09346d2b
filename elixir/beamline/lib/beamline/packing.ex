defmodule Beamline.Packing do
  @moduledoc false
  # Calls whose maps travel without their keys; see `docs/internals/service-protocol.md`. Unpacking must
  # give exactly the term that was packed.

  alias Beamline.{Frame, Layout}
  alias Beamline.Packing.{Reader, Writer}

  @version 1
  @max_layouts_size 8 * 1024

  @typedoc "The encoded layouts, and the functions that write the arguments and read the reply."
  @type codec :: {binary(), (tuple() -> binary() | nil), (binary() -> term())}

  @doc "Returns whether the sender of a `READY` frame reads packed calls."
  @spec offered?(map() | nil) :: boolean()
  def offered?(ready), do: ready[:packing] == @version

  @doc "Returns a method's codec, and the functions that `module` must define for it."
  @spec compile(module(), atom(), [Layout.type()], Layout.type()) :: {codec(), Macro.t()} | {nil, nil}
  def compile(module, name, arguments, reply) do
    arguments = Enum.map(arguments, &Layout.of/1)
    reply = Layout.of(reply)
    layouts = :erlang.term_to_binary({arguments, reply}, minor_version: 2)
    write = :"write_#{name}"
    read = :"read_#{name}"

    if byte_size(layouts) <= @max_layouts_size do
      codec = {layouts, Function.capture(module, write, 1), Function.capture(module, read, 1)}
      {codec, [Writer.define(write, {:tuple, arguments}), Reader.define(read, reply)]}
    else
      {nil, nil}
    end
  end

  @doc "Encodes a tuple that ends in the arguments. If those do not fit, it still asks for a packed reply."
  @spec request(tuple(), codec()) :: iodata()
  def request(request, {layouts, write, _read}) do
    last = tuple_size(request) - 1
    arguments = elem(request, last)
    # The empty list takes one byte.
    start = :erlang.term_to_binary(put_elem(request, last, []))
    header = [binary_part(start, 0, byte_size(start) - 1), <<0, byte_size(layouts)::16>>, layouts]

    case write.(List.to_tuple(arguments)) do
      nil -> [header, Frame.term(arguments)]
      packed -> [header, 0, packed]
    end
  end

  @doc "Decodes a reply in either form."
  @spec reply(iodata(), codec() | nil) :: term()
  def reply(term, nil), do: Frame.value(term)
  def reply(<<131, 0, packed::binary>>, {_layouts, _write, read}), do: read.(packed)
  def reply(term, _codec) when is_binary(term), do: Frame.value(term)

  def reply(parts, codec) do
    case :erlang.iolist_to_iovec(parts) do
      [<<131, 0, _packed::binary>> | _parts] -> reply(IO.iodata_to_binary(parts), codec)
      _term -> Frame.value(parts)
    end
  end
end
