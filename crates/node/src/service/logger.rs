//! `logger_proxy`: receives the log events of processes that we started on other nodes.

use std::fmt::{self, Display};

use beamline_term::{Atom, Encoding, Term};
use tracing::{error, info};

use super::io_lib::{Formatted, Plain};
use crate::process::Process;

pub(super) fn handle(_: &Process, message: Term) {
    if let Some([tag, level, rest @ ..]) = message.as_tuple()
        && tag.is_atom("log")
    {
        log(level.as_atom(), &LogEvent(rest));
    }
}

/// Logs the text. It is only formatted if the target is enabled.
fn log(level: Option<&Atom>, text: &dyn Display) {
    match level.map(Atom::as_str) {
        Some("error" | "critical" | "alert" | "emergency") => error!(target: "beamline::remote", "{text}"),
        _ => info!(target: "beamline::remote", "{text}"),
    }
}

/// A log event: a format with arguments, a string or a report. The metadata that follows is not shown.
struct LogEvent<'a>(&'a [Term]);

impl Display for LogEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            [format, arguments @ Term::List(_), _] => match format.chardata(Encoding::Unicode) {
                Some(format) => Formatted { format: &format, arguments }.fmt(f),
                None => write!(f, "{format} {arguments}"),
            },
            [event, ..] => Plain(event).fmt(f),
            [] => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::log_capture::{LogCapture, PanicOnFormat};
    use super::*;
    use beamline_term::{atom, term};

    #[test]
    fn formats_event_only_if_target_is_enabled() {
        let event = [Term::from("log me"), term!(%{domain: [:elixir]})];
        let logged = LogCapture::run("beamline::remote", || {
            log(Some(&atom("error")), &LogEvent(&event));
            log(Some(&atom("notice")), &LogEvent(&event));
        });
        assert_eq!(logged, ["ERROR log me", "INFO log me"]);
        LogCapture::run("another", || {
            log(Some(&atom("error")), &PanicOnFormat);
            log(Some(&atom("notice")), &PanicOnFormat);
        });
    }

    #[test]
    fn formats_events_like_erlang() {
        let render = |event: Term| LogEvent(event.as_tuple().unwrap()).to_string();
        let crash = Term::charlist("Error in process ~p on node ~p:~n~0tp~n");
        assert_eq!(
            render((crash, term!([1, :"a@b", {:x, "y"}]), 0).into()),
            "Error in process 1 on node a@b:\n{x,<<\"y\">>}\n"
        );
        assert_eq!(render(term!({%{a: 1}, 0})), "#{a => 1}");
    }
}
