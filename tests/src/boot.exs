# Loads and starts `driver.exs`. Compiling it takes as long as starting the VM, so its modules are cached.
[folder, source] = System.argv()
folder = Path.expand(folder)
cache = Path.join(folder, "driver-#{System.version()}-#{System.otp_release()}-#{:erlang.phash2(source)}")

case File.read(cache) do
  {:ok, modules} ->
    for {module, code} <- :erlang.binary_to_term(modules), do: :code.load_binary(module, [], code)

  {:error, _} ->
    modules = :erlang.term_to_binary(Code.compile_string(source))
    draft = "#{cache}.#{System.pid()}"
    # In a container, the folder may be read-only.
    with :ok <- File.mkdir_p(folder), :ok <- File.write(draft, modules), do: File.rename(draft, cache)
end

IO.puts("\x01ready")
Driver.loop([])
