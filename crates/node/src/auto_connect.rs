//! The policy for automatic connections. It follows `dist_auto_connect` in OTP's `net_kernel.erl`.

/// The policy that decides whether a call, message, link or monitor opens the connection that it needs.
///
/// It does not restrict [`Node::connect`](crate::Node::connect) or incoming connections, and an operation always waits
/// for a connection attempt that is already in progress. An operation that is not allowed to connect fails with a
/// [`Cause`](crate::Cause) or with the reason `noconnection`.
///
/// ```
/// use beamline::node::{AutoConnect, Node};
///
/// let builder = Node::builder("app_a@127.0.0.1").auto_connect(AutoConnect::Once);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum AutoConnect {
    /// Connect whenever a connection is needed. This is also OTP's default.
    #[default]
    Always,
    /// Connect automatically, but do not reconnect. Like `-kernel dist_auto_connect once`.
    ///
    /// After a connection closes, operations fail with [`Cause::Barred`](crate::Cause::Barred) until the peer connects
    /// or you call [`Node::connect`](crate::Node::connect), even if that call fails. This lets the application decide
    /// how to recover before traffic resumes.
    Once,
    /// Never connect automatically: operations fail with [`Cause::NotConnected`](crate::Cause::NotConnected). Like
    /// `-kernel dist_auto_connect never`.
    Never,
}

/// Converts `true` to [`AutoConnect::Always`] and `false` to [`AutoConnect::Never`].
impl From<bool> for AutoConnect {
    fn from(auto: bool) -> AutoConnect {
        if auto { AutoConnect::Always } else { AutoConnect::Never }
    }
}
