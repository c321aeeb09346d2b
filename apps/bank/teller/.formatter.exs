[inputs: ["*.exs", "{config,lib,phoenix,test}/**/*.{ex,exs}"]]
