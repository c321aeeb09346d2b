# The Elixir node of `cargo xtask demo`. It joins the Rust nodes, and prints the result of one call.

defmodule Greeter do
  def hello(name), do: "Hello, #{name}, from Elixir #{System.version()}"
end

defmodule Shop.Payments do
  def charge(socket, amount), do: {amount, :gen_tcp.recv(socket, 0, 120_000)}
end

defmodule ShopWeb.CartLive do
  def init(socket) do
    ask(Shop.Cart, fn -> ask(Shop.Stock, fn -> ask(Shop.Payments, fn -> pay(socket) end) end) end)
  end

  defp ask(server, work), do: Agent.get(server, fn _ -> work.() end, :infinity)
  defp pay(socket), do: {Shop.Payments.charge(socket, 25), :gen_tcp.close(socket)}
end

# Blocks 300 processes behind a payment provider that does not answer.
defmodule Outage do
  def start do
    for name <- [Shop.Cart, Shop.Stock, Shop.Payments], do: Agent.start(Map, :new, [], name: name)
    socket = Agent.get(Shop.Payments, fn _ -> connect() end)
    for _ <- 1..300, do: :proc_lib.spawn(ShopWeb.CartLive, :init, [socket])
    :blocked_for_two_minutes
  end

  defp connect do
    {:ok, provider} = :gen_tcp.listen(0, ip: :loopback)
    {:ok, port} = :inet.port(provider)
    {:ok, socket} = :gen_tcp.connect({127, 0, 0, 1}, port, active: false)
    socket
  end
end

[name, cookie_file, call | peers] = System.argv()
peers = Enum.map(peers, &String.to_atom/1)
cookie = cookie_file |> File.read!() |> String.to_atom()

Application.put_env(:kernel, :inet_dist_use_interface, {127, 0, 0, 1})
{:ok, _} = Node.start(String.to_atom(name))
Node.set_cookie(cookie)

# One connection is enough, because the members of a cluster introduce each other.
:ok = :net_kernel.monitor_nodes(true)
true = Node.connect(hd(peers))

for peer <- peers do
  receive do
    {:nodeup, ^peer} -> :ok
  after
    10_000 -> raise "#{peer} has not connected"
  end
end

:ok = :net_kernel.monitor_nodes(false)

{result, _bindings} = Code.eval_string(call)
IO.puts("result: #{inspect(result)}")
