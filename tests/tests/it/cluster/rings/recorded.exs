# Stands in for the libraries, with the names, child specifications and table rows that were recorded from libring
# 1.7.0 and 1.8.0, Cachex 4.1.1 and Horde 0.10.0. real.exs has the same functions.
defmodule HashRing.Worker do
  def child_spec(options), do: %{id: __MODULE__, start: {__MODULE__, :start_link, [options]}}

  def start_link(options) do
    name = :"libring_#{options[:name]}"
    Agent.start_link(fn -> :ets.new(name, [:named_table]) end, name: name)
  end
end

defmodule Horde.DynamicSupervisor do
  def init(children), do: Supervisor.init(children, strategy: :one_for_all)
end

defmodule Horde.DynamicSupervisorImpl do
  def start_link(options), do: Agent.start_link(fn -> nil end, name: :"#{options[:name]}.ProcessesSupervisor")
end

defmodule Rings do
  def libring(name, options) do
    {:ok, _} = DynamicSupervisor.start_child(HashRing.Supervisor, {HashRing.Worker, [name: name] ++ options})
  end

  def cachex(name, options) do
    router = {:router, options, Cachex.Router.Ring, :"#{name}_router"}
    cache = {:cache, name, %{}, false, {:expiration, nil, 3000, true}, {:hooks, [], [], []}, nil, false, router, false, []}
    :ets.insert(:cachex_overseer_table, {name, cache})
  end

  def horde(name, options) do
    options = [
      name: name,
      root_name: name,
      init_module: Supervisor.Default,
      strategy: :one_for_one,
      intensity: 3,
      period: 5,
      distribution_strategy: options[:distribution_strategy] || Horde.UniformDistribution,
      process_redistribution: :passive,
      proxy_message_ttl: :infinity,
      members: options[:members] || [name]
    ]

    child = %{id: Horde.DynamicSupervisorImpl, start: {Horde.DynamicSupervisorImpl, :start_link, [options]}}
    {:ok, _} = Supervisor.start_link(Horde.DynamicSupervisor, [child], name: :"#{name}.Supervisor")
  end
end

{:ok, _} = DynamicSupervisor.start_link(name: HashRing.Supervisor, strategy: :one_for_one)
:ets.new(:cachex_overseer_table, [:named_table, :public])
