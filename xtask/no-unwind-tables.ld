/* Drops the unwind tables of Rust code, which fat LTO keeps despite -Cforce-unwind-tables=no. The C libraries keep
   theirs, because capturing a backtrace aborts without them. This needs GNU ld: lld ignores the file pattern. */
SECTIONS { /DISCARD/ : { *rcgu.o(.eh_frame) } } INSERT BEFORE .text;
