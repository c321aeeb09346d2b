%% The last part of the scan: looks at every process once, and returns only leaders and sums. `evidence/scan/beam.rs`
%% describes the reply.
%%
%% Variables: `Followed`, the pids to report in any case, and `CountsFiles`. From the deadline on, the remaining
%% processes are skipped.
ByKind = ets:match_spec_compile([{'_', [], Sum({{kind, Cell(KindAt)}}, Cell(PidAt), [
    {SumCount, 1}, {SumMemory, Cell(MemoryAt)}, {SumBinaries, Cell(BinariesAt)},
    {SumQueue, Cell(QueueAt)}, {SumRate, Cell(RateAt)}
])}]),
InCheckout = Having(CurrentAt, [Checkout], true),
Supervisors = Having(KindAt, [{supervisor, '_', '_'}], {{Cell(PidAt), Cell(MemoryAt), Cell(ReductionsAt)}}),
Suspended = Having(StatusAt, [suspended], Cell(PidAt)),

%% Only rows that beat the weakest leader of a measure are sorted.
Merge = fun
    (_, _, [], Best) -> Best;
    (Count, At, Rows, Best) when length(Best) < Count -> Largest(Count, At, Rows ++ Best);
    (Count, At, Rows, Best) ->
        Better = Select(Rows, [{'_', [{'>', Cell(At), element(At, lists:last(Best))}], ['$_']}]),
        Largest(Count, At, Better ++ Best)
end,

%% The rates need some time to pass.
Rest(200),
Counted = CountFirstCallers(),
IsCounted = {is_map_key, Cell(PidAt), {const, maps:from_list(lists:zip(Counted, Counted))}},
Uncounted = ets:match_spec_compile([{'_', [{'not', IsCounted}], ['$_']}]),
Sweep = fun(Chunk, #{skipped := Skipped} = Found) ->
    case erlang:monotonic_time(millisecond) > Deadline of
        true ->
            Found#{skipped := Skipped + length(element(1, Chunk))};
        false ->
            #{best := Best, supervisors := Busiest, owners := Owners} = Found,
            #{senders := Senders, checkouts := Checkouts} = Found,
            Rows = Measure(Chunk),
            CountCallers(Targets(ets:match_spec_run(ets:match_spec_run(Rows, InCall), Uncounted))),
            Add(ets:match_spec_run(Rows, ByKind)),
            Add(ets:match_spec_run(Targets(ets:match_spec_run(Rows, InErpc)), ByNode)),
            Found#{
                best := [{At, Merge(50, At, Rows, It)} || {At, It} <- Best],
                supervisors := Merge(300, 3, ets:match_spec_run(Rows, Supervisors), Busiest),
                owners := if CountsFiles -> Merge(10, 2, CountFiles(Rows), Owners); true -> [] end,
                senders := lists:sublist(Senders ++ ets:match_spec_run(Rows, Suspended), 1000),
                checkouts := Checkouts + length(ets:match_spec_run(Rows, InCheckout))
            }
    end
end,
Measures = [MemoryAt, BinariesAt, QueueAt, RateAt, ReductionsAt],
NoLeaders = [{It, []} || It <- Measures],
Empty = #{best => NoLeaders, supervisors => [], owners => [], senders => [], checkouts => 0, skipped => 0},
Result = lists:foldl(Sweep, Empty, Started),

Leading = lists:ukeysort(PidAt, lists:append(Column(2, map_get(best, Result)))),
Others = MeasureNow(lists:usort(Column(1, Backlogged) ++ Followed) -- Column(PidAt, Leading)),
Owned = map_get(owners, Result),
Counts = fun(Count, Tag) -> Largest(Count, SumCount, Totals(Tag)) end,
(maps:remove(best, Result))#{
    processes => Names(Leading ++ Others),
    kinds => Names(Leaders(40, [SumCount, SumMemory, SumBinaries, SumQueue, SumRate, SumFiles], Totals(kind))),
    tables => if is_list(TableSums) -> TableSums; true -> nil end,
    owners := [{It, element(2, lists:keyfind(element(PidAt, It), 1, Owned))} || It <- Identify(Column(1, Owned))],
    groups => [{Key, Example, Count} || {{_, Key}, Example, Count, _, _, _, _, _} <- Counts(100, callers)],
    erpc => [{Key, Count} || {{_, Key}, _, Count, _, _, _, _, _} <- Counts(10, erpc)],
    count => lists:sum(Column(SumCount, Totals(kind))),
    memory => lists:sum(Column(SumMemory, Totals(kind))),
    unlisted => Unlisted,
    omitted => Omitted()
}
