# Starts a session. `Code.eval_string/2` runs this file with `scripts` and `settings` bound, so no module is loaded.
#
# Each script sees the settings, and the value of each earlier script under that script's name. Scripts take the
# functions that they need out of those values first: a closure is copied with everything that it refers to.
#
# Newer Elixir versions attribute all evaluated code to the file that is being evaluated. Starting at a high line number
# keeps the scripts' stack frames apart from the user's.
Enum.reduce(scripts, [session: self(), notebook: nil] ++ settings, fn {name, source}, binding ->
  {value, _} = Code.eval_string(source, binding, file: "#{name}.exs", line: 1_000_000)
  Keyword.put(binding, name, value)
end)
