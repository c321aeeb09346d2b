# Prints the place of each `receive` with a timeout other than 0 in these files. It also looks into `quote`.
for path <- System.argv(),
    {:receive, meta, [blocks]} when is_list(blocks) <- Macro.prewalker(Code.string_to_quoted!(File.read!(path))),
    {:->, _, [[timeout], _]} when timeout != 0 <- Keyword.get(blocks, :after, []) do
  IO.puts("#{path}:#{meta[:line]}")
end
