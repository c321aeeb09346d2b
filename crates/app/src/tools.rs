//! The flags that open a node to the observer and the remote shell.

use beamline_node::Node;
use clap::builder::BoolishValueParser;
use clap::{Arg, Args, Command};

/// Each flag's name, and its id. The id is also its name in a program that has such a flag itself.
const NAMES: [(&str, &str); 2] = [("observer", "node-observer"), ("remsh", "node-remsh")];

#[derive(Args)]
#[group(skip)]
pub(crate) struct ToolFlags {
    /// Let peers inspect this node's processes [default: true only while the program is confined to loopback,
    /// which it is unless you set both a name and a cookie]
    #[arg(id = "node-observer", long = "node-observer", env = "BEAMLINE_OBSERVER", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    pub(crate) observer: Option<bool>,
    /// Let peers open a shell with iex --remsh. Needs Beamline's feature `remsh` [default: false]
    #[arg(id = "node-remsh", long = "node-remsh", env = "BEAMLINE_REMSH", value_name = "BOOL")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    remsh: Option<bool>,
}

impl ToolFlags {
    /// Gives each flag its usual name, unless the program uses that name.
    pub(crate) fn take_free_names(mut command: Command) -> Command {
        for (name, id) in NAMES {
            let has_name = |flag: &Arg| {
                flag.get_long() == Some(name) || flag.get_all_aliases().unwrap_or_default().contains(&name)
            };
            if !command.get_arguments().any(has_name) {
                command = command.mut_arg(id, |flag| flag.long(name));
            }
        }
        command
    }

    pub(crate) fn serve_remsh(&self, node: &Node) {
        if self.remsh == Some(true) {
            #[cfg(feature = "remsh")]
            beamline_remsh::Remsh::new().serve(node);
            #[cfg(not(feature = "remsh"))]
            tracing::warn!("cannot serve a remote shell on {}; build it with Beamline's feature `remsh`", node.name());
        }
    }
}
