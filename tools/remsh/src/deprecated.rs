//! The names of version 0.1, which forward to the current ones.

use beamline_elixir::SyntaxError;
use beamline_elixir::complete::{NodeSymbols, Place};
use beamline_node::{CallError, FunctionName, Node};
use beamline_proto::NodeName;
use beamline_term::{Pid, Term};

use crate::{CallScope, Dispatcher, InputStatus, Prompt};

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `CallScope`")]
pub use crate::CallScope as Reach;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `InputStatus`")]
pub use crate::InputStatus as Entered;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `Dispatcher`")]
pub type Calls = Dispatcher;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `call_with_group_leader`")]
pub async fn led_call(
    node: &Node,
    peer: &NodeName,
    leader: &Pid,
    function: impl Into<FunctionName>,
    arguments: Vec<Term>,
) -> Result<Term, CallError> {
    crate::call_with_group_leader(node, peer, leader, function, arguments).await
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `prepend_last_value`")]
pub fn continued(text: &str) -> String {
    crate::prepend_last_value(text)
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `completion_names`")]
pub async fn known(prompt: &Prompt, place: &Place) -> NodeSymbols {
    crate::completion_names(prompt, place).await
}

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `format_syntax_error`")]
pub fn syntax(error: &SyntaxError, text: &str) -> String {
    crate::format_syntax_error(error, text)
}

impl Dispatcher {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `scope`")]
    pub fn reach(&self) -> &CallScope {
        self.scope()
    }
}

impl Prompt {
    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `with_group_leader`")]
    pub fn led_by(self, leader: Pid) -> Prompt {
        self.with_group_leader(leader)
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `set_counter`")]
    pub fn number(&mut self, counter: usize) {
        self.set_counter(counter);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `dispatcher`")]
    pub fn calls(&self) -> &Dispatcher {
        self.dispatcher()
    }

    #[doc(hidden)]
    #[deprecated(since = "0.1.1", note = "use `input_status`")]
    pub fn entered(text: &str) -> InputStatus {
        Prompt::input_status(text)
    }
}
