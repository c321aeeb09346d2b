//! Adds the name of the running method to a log line.

use std::fmt;

use beamline_node::internal::hosting::MethodName;
use tracing::{Event, Subscriber};
use tracing_subscriber::fmt::format::{DefaultFields, Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent};
use tracing_subscriber::registry::LookupSpan;

pub(crate) struct WithMethod(pub(crate) Format);

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, DefaultFields> for WithMethod {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, DefaultFields>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let Some(name) = MethodName::current() else { return self.0.format_event(context, writer, event) };
        let mut line = String::new();
        self.0.clone().with_ansi(writer.has_ansi_escapes()).format_event(context, Writer::new(&mut line), event)?;
        writeln!(writer, "{} in={name}", line.trim_end_matches('\n'))
    }
}
