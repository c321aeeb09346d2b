ExUnit.start(exclude: [:rust])
