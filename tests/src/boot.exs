# Loads and starts `driver.exs`. Compiling it takes as long as starting the VM, so its modules are cached.
[folder, driver] = System.argv()
folder = Path.expand(folder)

load_cached = fn source ->
  digest = Base.encode16(:erlang.md5(source))
  cache = Path.join(folder, "modules-#{System.version()}-#{System.otp_release()}-#{digest}")

  case File.read(cache) do
    {:ok, modules} ->
      for {module, code} <- :erlang.binary_to_term(modules), do: :code.load_binary(module, [], code)

    {:error, _} ->
      modules = :erlang.term_to_binary(Code.compile_string(source))
      draft = "#{cache}.#{System.pid()}"
      # In a container, the folder may be read-only.
      with :ok <- File.mkdir_p(folder), :ok <- File.write(draft, modules), do: File.rename(draft, cache)
  end
end

load_cached.(driver)
IO.puts("\x01ready")
Driver.loop(load_cached: load_cached)
