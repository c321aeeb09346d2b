defmodule SearchTest do
  use ExUnit.Case

  @moduletag :tmp_dir

  test "finds what was committed", %{tmp_dir: folder} do
    index = Search.open(folder)
    Search.add(index, "Green tea")
    Search.add(index, "Black coffee")
    assert Search.find(index, "tea") == []
    Search.commit(index)
    assert Search.find(index, "tea") == ["Green tea"]
  end

  test "closing an index releases its lock", %{tmp_dir: folder} do
    index = Search.open(folder)
    assert_raise RuntimeError, ~r/lock/i, fn -> Search.open(folder) end
    Beamline.Resource.close(index)
    assert Search.find(Search.open(folder), "tea") == []
  end

  test "a program that is killed while it indexes only loses what was not committed", %{tmp_dir: folder} do
    index = Search.open(folder)
    Search.add(index, "Green tea")
    Search.commit(index)
    test = self()

    {_writer, monitor} =
      spawn_monitor(fn ->
        for number <- Stream.iterate(1, &(&1 + 1)) do
          Search.add(index, "Tea number #{number}")
          if number == 100, do: send(test, :indexing)
        end
      end)

    assert_receive :indexing
    :os.cmd(~c"kill -9 #{Search.os_pid()}")
    assert_receive {:DOWN, ^monitor, _, _, _}
    assert_raise ArgumentError, ~r/resource/, fn -> Search.find(index, "tea") end
    assert Search.find(Search.open(folder), "tea") == ["Green tea"]
  end
end
