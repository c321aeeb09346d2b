Code.require_file("activity/helper.exs", __DIR__)

defmodule Beamline.ActivityResponsesTest do
  use ExUnit.Case

  import Beamline.Activity.Helper
  import ExUnit.CaptureLog

  alias Beamline.Activity.Responses

  setup_all do: load_telemetry()

  setup do
    start_supervised!(Beamline.Activity)
    :ok
  end

  defp request(body), do: %{name: Shop.Finch, request: %{host: "pay", path: "/charges", body: body}}
  defp begin(job), do: emit([:oban, :job, :start], %{worker: job})
  defp fail(job), do: emit([:oban, :job, :exception], %{worker: job, reason: :no})
  defp start(body), do: emit([:finch, :request, :start], request(body))

  defp stop(body, result \\ {:ok, :accumulator}),
    do: emit([:finch, :request, :stop], Map.put(request(body), :result, result))

  defp recv(body, status), do: emit([:finch, :recv, :stop], Map.put(request(body), :status, status))
  defp recv_in_pool(body, status), do: in_process(fn -> recv(body, status) end)
  defp step(job), do: hd(row(job).failures).step_reason

  test "finds an HTTP/2 status that the pool reports before or after the request has returned" do
    begin("Before") && start("a") && recv_in_pool("a", 401) && stop("a") && fail("Before")
    begin("After") && start("a") && stop("a") && recv_in_pool("a", 402) && fail("After")
    assert {step("Before"), step("After")} == {"HTTP 401", "HTTP 402"}
  end

  test "gives each of several requests its own status" do
    callers =
      for {job, body} <- [{"First", "same"}, {"Second", "same"}, {"Other", ["other"]}, {"Fine", "fine"}] do
        {:ok, caller} = Agent.start_link(fn -> begin(job) && start(body) end)
        {caller, job, body}
      end

    # With HTTP/1, the caller itself reports the status of a request that equals the others.
    begin("Own") && start("same") && recv("same", 429) && stop("same") && fail("Own")

    for {body, status} <- [{"fine", 200}, {["other"], 402}, {"same", 500}, {"same", 503}],
        do: recv_in_pool(body, status)

    for {caller, job, body} <- callers, do: Agent.get(caller, fn _ -> stop(body) && fail(job) end)

    assert Enum.map(~w(First Second Other Fine Own), &step/1) == ["HTTP 500", "HTTP 503", "HTTP 402", nil, "HTTP 429"]
  end

  test "does not blame later work for a response to an earlier task" do
    begin("Earlier")
    Task.await(Task.async(fn -> start("a") && stop("a") end))
    fail("Earlier") && begin("Later") && recv_in_pool("a", 401) && fail("Later")
    assert step("Later") == nil
  end

  test "keeps nothing of a request that fails, is halted or belongs to no work" do
    start("no work")
    begin("Job") && start("a") && stop("a", {:error, :timeout, :accumulator})
    assert :ets.info(Responses, :size) == 0
    start("halted") && stop("halted")
    Beamline.TestHelper.wait_until(fn -> tick() && :ets.info(Responses, :size) == 0 end)
  end

  test "warns once for each event whose metadata it cannot read" do
    log =
      capture_log(fn ->
        for _round <- 1..2 do
          emit([:finch, :recv, :stop], Map.put(request("a"), :response, 401))
          emit([:bandit, :request, :stop], %{response: 500})
          emit([:oban, :job, :stop], %{})
          emit([:oban, :engine, :insert_job, :stop], %{changeset: :invalid})
          tick()
        end
      end)

    assert List.flatten(Regex.scan(~r/cannot read the event \K\[.*\]/, log)) ==
             ["[:bandit, :request, :stop]", "[:finch, :recv, :stop]", "[:oban, :job, :stop]"]
  end
end
