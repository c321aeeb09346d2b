# Drives Erlang's observer like a user would, and reads its windows. The observer test loads this file into the node
# that runs the GUI.
defmodule Gui do
  def available?, do: Enum.all?([:wx, :observer, :observer_wx], &Code.ensure_loaded?/1)

  def start do
    :ok = :observer.start()
    {:dictionary, dictionary} = Process.info(Process.whereis(:observer), :dictionary)
    :wx.set_env(dictionary[:wx_env])
    Process.whereis(:observer)
  end

  # Selects a node from the Nodes menu, whose entries are numbered from 1001.
  def choose(node) do
    index = Enum.find_index(elem(state(), 10), &(&1 == node))
    click = {:wxCommand, :command_menu_selected, [], 0, 0}
    index && send(:observer, {:wx, 1001 + index, frame(), [], click})
    shown()
  end

  # Returns the selected node, the window title and the status bar text.
  def shown, do: {elem(state(), 9), List.to_string(:wxFrame.getTitle(frame())), status()}
  def status, do: List.to_string(:wxStatusBar.getStatusText(elem(state(), 4)))

  def open(title) do
    {index, _panel} = find(title)
    :wxNotebook.setSelection(elem(state(), 5), index)
    title
  end

  # Return the labels of a tab, and the process state that the tab is painted from.
  def texts(title), do: title |> find() |> elem(1) |> labels()
  def tab_state(title), do: title |> find() |> elem(1) |> elem(3) |> inspect_state()

  # Returns the rows of the Processes tab. The last element of the tab's state is the process that holds them.
  def processes do
    {_index, panel} = find("Processes")
    state = panel |> elem(3) |> wx_state()
    holder = elem(state, tuple_size(state) - 1)
    for row <- 0..(:wxListCtrl.getItemCount(elem(state, 2)) - 1)//1, do: cell(holder, row, 1)
  end

  # Returns the rows of the allocator table, which appear with the second sample.
  def allocators do
    {_index, panel} = find("Memory Allocators")
    table = panel |> elem(3) |> wx_state() |> elem(5)
    count = :wxListCtrl.getItemCount(table)
    for row <- 0..(count - 1)//1, do: List.to_string(:wxListCtrl.getItemText(table, row))
  end

  # Opens the window of a process. This only succeeds if all of its pages can be built.
  def open_process(pid) do
    send(:observer, {:open_link, pid})
    pid
  end

  def process_window(pid) do
    {_index, panel} = find("Processes")
    opened = panel |> elem(3) |> wx_state() |> elem(7)

    case List.keyfind(opened, pid, 0) do
      {_, window} -> window |> window_pid() |> wx_state() |> elem(3) |> labels()
      nil -> []
    end
  end

  defp window_pid(pid) when is_pid(pid), do: pid
  defp window_pid(object), do: elem(object, 3)

  defp cell(holder, row, column) do
    send(holder, {:get_row, self(), row, column})

    receive do
      {^holder, text} -> to_string(text)
    after
      1000 -> nil
    end
  end

  defp state, do: wx_state(:observer)
  defp wx_state(process), do: process |> :sys.get_state() |> Enum.at(1)
  defp frame, do: elem(state(), 1)
  defp inspect_state(pid), do: inspect(:sys.get_state(pid), limit: :infinity)

  defp find(title) do
    wanted = String.to_charlist(title)
    panels = Enum.with_index(elem(state(), 7))
    {{_, panel, _}, index} = Enum.find(panels, fn {{_, _, other}, _} -> other == wanted end)
    {index, panel}
  end

  defp labels(window) do
    own = List.to_string(:wxWindow.getLabel(window))
    Enum.reject([own | Enum.flat_map(:wxWindow.getChildren(window), &labels/1)], &(&1 == ""))
  end
end
