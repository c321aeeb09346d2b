defmodule Beamline.CallbackTest do
  use ExUnit.Case

  import Beamline.TestHelper

  setup do
    callbacks = [
      &String.upcase/1,
      &Function.identity/1,
      {:erlang, :exit, 1},
      &__MODULE__.half/1,
      &__MODULE__.wait/1,
      &__MODULE__.context/1,
      &__MODULE__.missing/1,
      &Agent.start_link/1
    ]

    start_supervised!({Beamline, name: Fixture, program: fixture(), timeout: 30_000, callbacks: callbacks})
    :ok
  end

  def half(number), do: Beamline.call(Fixture, :divide, [number, 2])

  def context(_large), do: {Process.get(:"$callers"), Logger.metadata()}

  def missing(mode), do: Beamline.call(Missing, :function, [], on_failure: mode)

  def wait(observer) do
    send(observer, {:waiting, self()})
    Process.sleep(:infinity)
  end

  defp call_back(module, function, argument), do: Beamline.call(Fixture, :call_back, [module, function, argument])

  test "Rust calls an allowed function, which can call Rust again" do
    assert call_back(String, :upcase, "tea") == "TEA"
    assert call_back(__MODULE__, :half, 6) == 3
    large = :binary.copy("0123456", 1_000_000)
    assert call_back(Function, :identity, large) == large
  end

  test "a process that the function has linked ends with it" do
    {:ok, agent} = call_back(Agent, :start_link, &Map.new/0)
    wait_until(fn -> not Process.alive?(agent) end)
  end

  test "the function has its caller's $callers and metadata" do
    for size <- [1, 100_000] do
      task =
        Task.async(fn ->
          Logger.metadata(request_id: "F1")
          call_back(__MODULE__, :context, :binary.copy("a", size))
        end)

      assert Task.await(task, :infinity) == {[task.pid, self()], [request_id: "F1"]}
    end
  end

  test "a function that has run does not pass on that another has not" do
    for mode <- [:exit, :raise] do
      {:error, error} = Beamline.call(Fixture, :call_back, [__MODULE__, :missing, mode], on_failure: :return)
      assert {error.kind, error.did_run} == {:fault, :maybe}
    end

    assert catch_error(call_back(__MODULE__, :missing, :raise)).did_run == :maybe
  end

  test "any other function is refused" do
    assert_raise RuntimeError, ~r/may not call String.downcase\/1/, fn -> call_back(String, :downcase, "TEA") end
  end

  test "a failure reaches Rust, and only fails its call" do
    assert_raise FunctionClauseError, fn -> call_back(String, :upcase, 1) end
    assert catch_exit(call_back(:erlang, :exit, :why)) == :why
    me = self()
    caller = Task.async(fn -> catch_exit(call_back(__MODULE__, :wait, me)) end)
    assert_receive {:waiting, callback}
    Process.exit(callback, :kill)
    assert Task.await(caller, :infinity) == :killed
  end

  test "the function stops when its call is cancelled, or the program crashes" do
    me = self()

    for stop <- [&Process.exit(&1, :kill), fn _ -> catch_exit(Beamline.call(Fixture, :abort, [])) end] do
      caller = spawn(fn -> call_back(__MODULE__, :wait, me) end)
      assert_receive {:waiting, callback}
      ref = Process.monitor(callback)
      stop.(caller)
      assert_receive {:DOWN, ^ref, _, _, :killed}
    end
  end
end
