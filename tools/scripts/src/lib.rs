//! Every script that Beamline's tools run on a user's BEAM nodes, and the one loader for the Erlang ones.
//!
//! The sources are in this crate's folders `erlang/` and `elixir/`. The node interprets them, so they need no compiler
//! and add no module. [`erlang`] and [`elixir`] list what each script is for. This crate is not part of Beamline's
//! public API.

pub mod elixir;
pub mod erlang;
mod loader;

pub use loader::{Evaluated, PacedScript, Script};

#[cfg(test)]
mod tests {
    /// On OTP 25 to 28 at least, an interpreted `receive` crashes the whole VM if its timeout ends while the process is
    /// preempted in the middle of a match. A timer's message is safe, and so is a timeout of 0.
    #[test]
    fn no_script_waits_in_a_receive_with_a_timeout() {
        for language in ["erlang", "erlang/errors", "erlang/scan", "elixir"] {
            for file in std::fs::read_dir(format!("{}/{language}", env!("CARGO_MANIFEST_DIR"))).unwrap() {
                let path = file.unwrap().path();
                if path.is_dir() {
                    continue;
                }
                let source = std::fs::read_to_string(&path).unwrap();
                let code = source.lines().filter(|line| !line.trim_start().starts_with(['%', '#']));
                let words: Vec<&str> = code.flat_map(str::split_whitespace).collect();
                for next in words.windows(3).filter(|next| ["after", "after:"].contains(&next[0])) {
                    // A `try` has no clause there.
                    let has_clause = next[2] == "->" || next[1] == "if" || next[1].starts_with("max(");
                    assert!(!has_clause || next[1] == "0", "{}: {next:?}", path.display());
                }
            }
        }
    }
}
