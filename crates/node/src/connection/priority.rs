//! Who is waiting for a dial. Each priority has its own queue at the gate, so silent peers in one hold up no dial in another.

tokio::task_local! {
    static IN_BACKGROUND: ();
}

/// The priority of a dial, from the lowest to the highest. A caller that joins a dial raises it to its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// Discovery or `global` is completing the cluster.
    Background,
    /// The application has asked for the connection.
    Requested,
    /// A call, message or link is waiting for the connection.
    Needed,
}

impl Priority {
    /// Returns the priority of a request through the node's public methods.
    pub(crate) fn of_request() -> Priority {
        IN_BACKGROUND.try_with(|()| Priority::Background).unwrap_or(Priority::Requested)
    }
}

/// Runs a future whose requests to connect are not the application's. This also reaches through a user's `Connector`.
pub fn in_background<F: Future>(future: F) -> impl Future<Output = F::Output> {
    IN_BACKGROUND.scope((), future)
}
