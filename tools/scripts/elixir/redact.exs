# Code.eval_string/2 runs this on the target node with `question` bound; see redact.rs. No module is loaded.

# The link stops a slow Inspect implementation if the caller's node disconnects.
caller = Process.group_leader()
Process.link(caller)

token = fn value -> "<#{:erlang.phash2(value, 4_294_967_296)}>" end

# Inspects only the struct itself, with a token in place of each nested value.
opts = %Inspect.Opts{limit: :infinity, inspect_fun: fn nested, _ -> token.(nested) end}

outline = fn struct ->
  doc =
    case Inspect.Opts.default_inspect_fun().(struct, opts) do
      {doc, %Inspect.Opts{}} -> doc
      doc -> doc
    end

  doc |> Inspect.Algebra.format(:infinity) |> IO.iodata_to_binary()
end

describe = fn struct ->
  try do
    labelled = Regex.scan(~r/[ <{]([^ <{]+): (<\d+>)/, outline.(struct), capture: :all_but_first)

    case for {key, value} <- Map.to_list(struct), [to_string(key), token.(value)] in labelled, do: key do
      [] -> {:text, inspect(struct, safe: false)}
      keys -> {:fields, keys}
    end
  catch
    # Elixir would print all fields in its error message.
    _, _ -> {:text, "##{inspect(struct.__struct__)}<inspect failed>"}
  end
end

answer =
  case question do
    {:customised, modules} ->
      # Elixir's own structs only differ in notation.
      for module <- modules -- List.wrap(Application.spec(:elixir, :modules)),
          Inspect.impl_for(%{__struct__: module}) != Inspect.Any,
          do: module

    {:describe, structs} ->
      Enum.map(structs, describe)
  end

Process.unlink(caller)

# The reply includes all variables.
{question, token, opts, outline, describe} = {nil, nil, nil, nil, nil}
answer
