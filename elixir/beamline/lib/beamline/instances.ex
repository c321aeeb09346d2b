defmodule Beamline.Instances do
  @moduledoc false
  # The named instances that a process has chosen. A task must keep the one that it was started under,
  # whatever its parent chooses next, so the instance's pid joins the `$callers` that tasks copy.

  alias Beamline.{Config, Ownership, TestMode}

  @spec with_instance(GenServer.name(), (() -> result)) :: result when result: var
  def with_instance(name, work) do
    modules = Config.get(name).modules

    cond do
      modules != [] -> choose(name, modules, work)
      TestMode.enabled?() -> work.()
      true -> exit({:noproc, {Beamline, :with_instance, 2}})
    end
  end

  @doc "Returns the name of the child that gets this process's calls to a module."
  @spec current(module()) :: GenServer.name()
  def current(module) do
    case Process.get(__MODULE__) do
      %{^module => name} -> name
      _other -> inherited(module) || module
    end
  end

  @doc "Chooses an instance for a process, and for the processes that have it in `$callers`."
  @spec assign(pid(), module(), GenServer.name() | nil) :: :ok
  def assign(pid, module, name) do
    key = {:instance, module}
    if Ownership.get(pid, key) == name, do: :ok, else: Ownership.put(pid, key, name, pid)
  end

  defp inherited(module) do
    if Process.get(:"$callers") || TestMode.active?(), do: Ownership.find({:instance, module})
  end

  defp choose(name, modules, work) do
    chosen = Process.get(__MODULE__)
    callers = Process.get(:"$callers")
    # A LiveView under test has only the test's own pid in its `$callers`.
    assigned = for module <- modules, TestMode.active?(), do: {module, Ownership.get(self(), {:instance, module})}

    try do
      Process.put(__MODULE__, Enum.into(modules, chosen || %{}, &{&1, name}))
      add_to_callers(GenServer.whereis(name), name, modules, List.wrap(callers))
      for {module, _before} <- assigned, do: assign(self(), module, name)
      work.()
    after
      restore(__MODULE__, chosen)
      restore(:"$callers", callers)
      for {module, before} <- assigned, do: assign(self(), module, before)
    end
  end

  defp add_to_callers(nil, _name, _modules, _callers), do: nil
  defp add_to_callers(pid, name, modules, []), do: add_to_callers(pid, name, modules, [self()])

  # Other libraries take the first caller for the parent.
  defp add_to_callers(pid, name, modules, [parent | callers]) do
    for module <- modules, do: assign(pid, module, name)
    Process.put(:"$callers", [parent, pid | callers])
  end

  defp restore(key, nil), do: Process.delete(key)
  defp restore(key, value), do: Process.put(key, value)
end
