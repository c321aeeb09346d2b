//! The PostgreSQL client. It reads the URLs of libpq and Ecto, and never shows a password.

mod connect;
mod pool;
mod server;

pub use connect::{classify, open, unreachable, with_deadline};
pub use pool::Pool;
pub use server::{Keys, SOCKET_FORM, Server, split_socket};

/// The service's name in errors.
pub const SERVICE: &str = "PostgreSQL";
