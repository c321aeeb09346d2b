# The process that runs the evaluations of one lane. This file evaluates to its main function.
%{show: show, show_erlang: show_erlang, table: table} = format
%{describe: describe, enter: enter, line_of: line_of, diagnostic_line: diagnostic_line} = errors

%{around: around, explain: explain, noise?: noise?} =
  notebook || %{around: fn _, _, run -> run.() end, explain: fn text, _ -> text end, noise?: fn _ -> false end}

# Copies only the named variables, so that the cost of an evaluation does not depend on the others.
fetch = fn names ->
  send(session, {self(), :fetch, names})
  receive do: ({^session, :variables, variables} -> variables)
end

reply_for = fn
  :"do not show this result in output", _job -> :silent
  value, %{language: :erlang} = job -> {:value, show_erlang.(value, job.width), table.(value, job.rows)}
  value, job -> {:value, show.(value, job.width), table.(value, job.rows)}
end

run = fn job, scope ->
  enter.(job.line, [], nil)
  evaluate = if job.language == :erlang, do: erlang, else: elixir

  try do
    {value, changed, scope} = around.(job, scope, fn -> evaluate.(job, scope, fetch) end)
    values = if recalls, do: Enum.take([{job.line, value} | scope.values], 20), else: []
    {reply_for.(value, job), changed, %{scope | values: values}}
  catch
    kind, reason ->
      {{:failed, describe.(kind, reason, __STACKTRACE__), line_of.(reason, __STACKTRACE__, job.file)}, %{}, scope}
  end
end

with_diagnostics = fn run ->
  if function_exported?(Code, :with_diagnostics, 1), do: Code.with_diagnostics(run), else: {run.(), []}
end

run_with_diagnostics = fn job, scope ->
  {result, diagnostics} = with_diagnostics.(fn -> run.(job, scope) end)
  notes = for %{severity: severity, message: text} <- diagnostics, not noise?.(text), do: "#{severity}: #{text}\n"

  case result do
    {{:failed, message, line}, changed, scope} ->
      message = explain.(IO.iodata_to_binary([notes, message]), job)
      {{:failed, message, diagnostic_line.(diagnostics, job.file) || line}, changed, scope}

    _ ->
      if notes != [], do: IO.write(notes)
      result
  end
end

# Only the session process retains values, so that large ones are freed as soon as their context is discarded. Garbage
# is collected once the lane is idle, because that takes longer than evaluating a small cell.
idle_ms = 20

loop = fn loop, timer ->
  receive do
    {^session, :eval, job, scope} ->
      # The user's code must not find the timer's message.
      if timer && !:erlang.cancel_timer(timer), do: receive(do: ({:timeout, ^timer, _} -> :ok))
      Process.group_leader(self(), job.leader)
      send(session, {self(), :done, run_with_diagnostics.(job, scope)})
      for key <- [:beamline_v, :beamline_raised, :iex_history], do: Process.delete(key)
      loop.(loop, :erlang.start_timer(idle_ms, self(), nil))

    {:timeout, ^timer, _} when timer != nil ->
      :erlang.garbage_collect()
      loop.(loop, nil)
  end
end

fn -> loop.(loop, nil) end
