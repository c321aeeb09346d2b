[inputs: [".formatter.exs", "{elixir,src}/**/*.exs", "../notebook/engine/src/engine/standalone.exs"], line_length: 120]
