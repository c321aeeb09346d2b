%% The first part of the scan: a private table of sums, by kind of process, name of table or target of calls.
%%
%% A key is `{Tag, What}`. A table's rows count as its queue.
[_SumKey, SumExample, SumCount, SumMemory, SumBinaries, SumQueue, SumRate, SumFiles] = lists:seq(1, 8),
Sums = ets:new(beamline_scan, [private]),

%% Returns the body of a match specification whose results `Add` takes. `Amounts` has pairs of a column and an
%% expression.
Sum = fun(Key, Example, Amounts) ->
    [[{const, Sums}, Key, [{It} || It <- Amounts], {{Key, Example, 0, 0, 0, 0, 0, 0}}]]
end,
Add = fun(Updates) -> lists:zipwith(fun erlang:apply/2, Each(fun ets:update_counter/4, Updates), Updates) end,
Totals = fun(Tag) -> ets:match_object(Sums, erlang:make_tuple(8, '_', [{1, {Tag, '_'}}])) end,
Leaders = fun(Count, Columns, Rows) -> lists:usort(lists:append([Largest(Count, It, Rows) || It <- Columns])) end,
