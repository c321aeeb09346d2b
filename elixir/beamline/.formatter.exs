[inputs: ["*.exs", "{lib,test}/**/*.{ex,exs}", "examples/*/**/*.exs"], line_length: 120]
