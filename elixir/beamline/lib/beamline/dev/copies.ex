defmodule Beamline.Dev.Copies do
  @moduledoc false
  # Names the node so that it only meets the copies from its own checkout. `crates/app/src/copies.rs` reads these names.

  alias Beamline.Loopback

  @doc "Returns a free name. A host that gets its last name back need not wait for that node's leases."
  @spec free_name(Path.t(), Path.t(), String.t(), node() | nil) :: node()
  def free_name(program, crate, database_url, last) do
    stem = "#{prefix(program)}_dev#{hash(crate, database_url)}_"
    taken = registered()
    numbered = for number <- 1..(length(taken) + 1), do: Loopback.node_name("#{stem}#{number}")
    candidates = if numbered?(last, stem), do: [last | numbered], else: numbered
    Enum.find(candidates, &(&1 not in taken))
  end

  @doc "Returns the node and the copies that have joined it. They know their checkouts, and this VM does not."
  @spec list(Path.t(), node()) :: [node()]
  def list(program, own) do
    connected = Node.list(:connected)
    stem = String.replace("#{own}", ~r/\d+@.*/, "")
    candidates = Enum.filter(registered() -- connected, &(numbered?(&1, stem) or numbered?(&1, prefix(program))))
    peers = if candidates != [] and own in connected, do: peers(own), else: []
    [own | Enum.filter(candidates, &(&1 in peers))]
  end

  defp peers(node) do
    :erpc.call(node, :erlang, :nodes, [:connected], 1000)
  catch
    _kind, _stopped_or_not_permitted -> []
  end

  # Two checkouts of an application can share a crate, so the database counts too. Its password can change.
  defp hash(crate, database_url) do
    folder = with {:ok, stat} <- File.stat(crate), do: {stat.major_device, stat.inode}
    database = String.replace(database_url, ~r/password=[^&]*|:[^:\/]*@/, "")
    Base.encode16(<<:erlang.phash2({folder, database}, 2 ** 32)::32>>, case: :lower)
  end

  defp prefix(program), do: program |> Path.basename() |> String.replace(~r/[^a-zA-Z0-9]/u, "_")

  defp numbered?(node, stem), do: "#{node}" =~ ~r/^#{Regex.escape(stem)}\d+@/

  defp registered do
    case :erl_epmd.names({127, 0, 0, 1}) do
      {:ok, names} -> for {name, _port} <- names, length(name) < 240, do: Loopback.node_name("#{name}")
      {:error, _no_epmd} -> []
    end
  end
end
