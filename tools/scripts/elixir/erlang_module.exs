# Compiles and loads an Erlang cell that defines a module.

scan = fn characters, module, function, arguments ->
  with {:more, continuation} <- apply(module, function, [[], characters | arguments]) do
    apply(module, function, [continuation, :eof | arguments])
  end
end

# The preprocessor first looks for an encoding comment, but the text is already decoded.
encoding_reply = fn
  :getopts -> [binary: false, encoding: :unicode]
  {:setopts, _} -> :ok
  read when elem(read, 0) in [:get_chars, :get_line] -> :eof
  _ -> {:error, :request}
end

# The preprocessor reads only from files, and the node may have no writable folder. This process acts as an open file.
serve = fn serve, characters ->
  receive do
    {:io_request, from, tag, {:get_until, _encoding, _prompt, module, function, arguments}} ->
      {:done, result, rest} = scan.(characters, module, function, arguments)
      send(from, {:io_reply, tag, result})
      serve.(serve, rest)

    {:io_request, from, tag, request} ->
      send(from, {:io_reply, tag, encoding_reply.(request)})
      serve.(serve, characters)

    {:file_request, from, tag, _position} ->
      send(from, {:file_reply, tag, {:ok, 0}})
      serve.(serve, characters)
  end
end

preprocess = fn code, file, line ->
  device = spawn_link(fn -> serve.(serve, String.to_charlist(code <> "\n")) end)
  {:ok, preprocessor} = :epp.open(fd: device, name: String.to_charlist(file), location: line)
  forms = :epp.parse_file(preprocessor)
  :epp.close(preprocessor)
  Process.unlink(device)
  Process.exit(device, :kill)
  forms
end

messages = fn reports ->
  for {_file, entries} <- reports, {location, module, descriptor} <- entries do
    line = with {line, _column} <- location, do: line
    {if(is_integer(line), do: line, else: 1), to_string(module.format_error(descriptor))}
  end
end

load = fn module, file, binary ->
  with {:error, reason} <- :code.load_binary(module, String.to_charlist(file), binary) do
    why = if reason == :sticky_directory, do: "OTP has a module with that name; rename it", else: inspect(reason)
    raise ArgumentError, "cannot load the module #{module}: #{why}"
  end
end

compile = fn %{code: code, file: file, line: line} ->
  case :compile.forms(preprocess.(code, file, line), [:return]) do
    {:ok, module, binary, warnings} ->
      for {line, text} <- messages.(warnings), do: IO.puts("warning: line #{line}: #{text}")
      load.(module, file, binary)

    {:error, errors, _warnings} ->
      [{line, first} | others] = messages.(errors)
      others = for {line, text} <- others, do: "\n#{file}:#{line}: #{text}"
      raise CompileError, file: file, line: line, description: Enum.join([first | others])
  end
end

%{compile: compile, module?: fn code -> code =~ ~r/\A(\s|%[^\n]*+)*+-\s*module\s*\(/ end}
