defmodule Beamline.ProgramLog do
  @moduledoc false
  # Passes a program's `tracing` events to `Logger`. Formatters only print the metadata that they are
  # configured for, so the fields are also part of the message.

  # Logger's handlers expect particular types under these keys.
  @reserved_metadata ~w(time pid gl mfa file line module function application domain report_cb crash_reason
                        initial_call registered_name ansi_color erl_level)a

  @doc "Logs an event of the program with this name, with the metadata of the process that it works for."
  @spec log(term(), tuple(), map()) :: :ok
  def log(name, {level, {file, line}, fields}, inherited) do
    {message, fields} = Keyword.pop(fields, :message, "")
    # The program puts the event's target first. A later one is a field of the user's.
    pairs =
      for {key, value} <- List.keydelete(fields, :target, 0), do: "#{key}=#{inspect(value, binaries: :as_strings)}"

    text = Enum.join(List.delete([message | pairs], ""), " ")
    own = [beamline: name, file: to_charlist(file), line: line] ++ Enum.map(fields, &rename/1)
    Logger.bare_log(level, text, Enum.into(own, inherited))
  end

  defp rename({key, value}) when key in @reserved_metadata, do: {:"rust_#{key}", value}
  defp rename(field), do: field
end
