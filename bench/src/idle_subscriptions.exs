# What 10 000 idle subscriptions to different accounts cost a bank, the network and this VM. It needs Linux and this command, in `elixir/beamline`:
#
#     elixir --name bench@127.0.0.1 --cookie bench -S mix run ../../bench/src/idle_subscriptions.exs BANK [SECONDS]
#
# The subscriptions start evenly over that time, as pages would, and are then measured for as long. The default is one long poll.

[program | rest] = System.argv()
seconds = String.to_integer(List.first(rest, "120"))
count = 10_000
folder = Path.join(System.tmp_dir!(), "beamline-idle-#{System.os_time()}")
File.mkdir!(folder)

env = [
  DATABASE_URL: "sqlite:#{folder}/bank.db",
  RELEASE_COOKIE: Node.get_cookie(),
  BEAMLINE_VISIBILITY: "rust-only",
  LIBCLUSTER_STRATEGY: "local_epmd",
  RUST_LOG: "warn"
]

env = env ++ Beamline.Loopback.name_variables(:"idle_bank@127.0.0.1") ++ Beamline.Loopback.variables()
port = Beamline.Launcher.open(Path.expand(program), [], :KILL, env: env)
{:ok, _client} = Beamline.Service.start_link(name: :account, timeout: 60_000)
Beamline.Entity.call(:account, 0, :balance)
{:os_pid, shell} = Port.info(port, :os_pid)
{children, 0} = System.cmd("pgrep", ["-P", "#{shell}"])
[host | _others] = String.split(children)

microseconds = fn pid ->
  for file <- Path.wildcard("/proc/#{pid}/task/*/schedstat"), {:ok, text} <- [File.read(file)], reduce: 0 do
    sum -> sum + div(elem(Integer.parse(text), 0), 1000)
  end
end

totals = fn ->
  [{_node, socket}] = :erlang.system_info(:dist_ctrl)
  {:ok, bytes} = :inet.getstat(socket, [:recv_oct, :send_oct])
  [Enum.sum(Keyword.values(bytes)), microseconds.(host), microseconds.(System.pid())]
end

measure = fn title, seconds ->
  Process.sleep(3000)
  before = totals.()
  Process.sleep(1000 * seconds)
  [bytes, bank, own] = Enum.zip_with(totals.(), before, &div(&1 - &2, seconds))
  IO.puts("#{title}, each second: #{bytes} bytes, #{bank} µs of the bank's CPU, #{own} µs of this VM's")
end

deposit_all = fn ->
  deposit = &Beamline.Entity.call(:account, &1, {:deposit, %{cents: 1}})
  Stream.run(Task.async_stream(1..count, deposit, max_concurrency: 100, timeout: :infinity))
end

deposit_all.()
measure.("without subscriptions", 10)
test = self()

for id <- 1..count do
  spawn_link(fn ->
    Beamline.Entity.subscribe(:account, id, after: 1)
    receive do: (%{number: 2} -> send(test, :event))
  end)

  if rem(id, 10) == 0, do: Process.sleep(div(seconds * 10_000, count))
end

measure.("with #{count}", seconds)
deposit_all.()
for _ <- 1..count, do: receive(do: (:event -> :ok), after: (10_000 -> raise("an event is missing")))
File.rm_rf!(folder)
