//! Uses the items of commit 3f16e63 that have since moved to another crate.

use beamline::cluster::strategy::postgres::Postgres;
use beamline::cluster::strategy::service::{ServiceError, SslOptions};

fn main() {
    let mut options = SslOptions::default();
    options.cacertfile = Some("ca.pem".into());
    options.certfile = options.keyfile.clone();
    options.server_name_indication = Some("db".to_owned());
    options.verify_none = false;
    assert_ne!(Postgres::default().ssl_opts, options);
    let error = ServiceError::Query { service: "PostgreSQL", reason: "no".to_owned() };
    assert_eq!(error.to_string(), "cannot query PostgreSQL: no");
}
