defmodule Beamline.ReadinessTest do
  use ExUnit.Case

  import Beamline.TestHelper

  alias Beamline.{Replica, Service}

  # It answers like a host of entities, with whatever the test sends it.
  defmodule Host do
    def echo(term), do: term

    def beamline_ready? do
      send(Beamline.ReadinessTest, {:asked, self()})
      receive do: ({:answer, answer} -> answer)
    end
  end

  defp start_host(options) do
    Process.register(self(), __MODULE__)
    start_supervised!({Replica, [module: Host] ++ options})
    start_supervised!({Service, name: Host, timeout: 30_000})
    wait_until(fn -> Service.replicas(Host) != [] end)
  end

  defp answer_until_known(answer) do
    wait_until(fn ->
      receive do
        {:asked, worker} ->
          send(worker, {:answer, answer})
          false
      after
        0 -> Beamline.ready?(Host) == answer
      end
    end)
  end

  test "a host's last answer counts while the next is late, and calls ignore it" do
    start_host(functions: [echo: 1, beamline_ready?: 0], idempotent: [beamline_ready?: 0])
    assert Beamline.ready?(Host)
    answer_until_known(false)
    refute Beamline.ready?(Host)
    assert Beamline.call(Host, :echo, [1]) == 1
    answer_until_known(true)
    refute_received {_alias, true}
    refute_received {_alias, false}
  end

  test "a replica that does not offer the question is ready without being asked" do
    start_host(functions: [echo: 1, beamline_ready?: 0])
    assert Beamline.ready?(Host)
    assert Beamline.call(Host, :echo, [1]) == 1
    refute_received {:asked, _worker}
  end
end
