//! The numbered steps of a store's schema, the stores that earlier releases have written, and how a host opens its database.

/// Generates a test for each database from functions that take an [`Engine`](database::Engine).
macro_rules! for_each_engine {
    ($($name:ident),* $(,)?) => {
        mod sqlite {
            $(#[test]
            fn $name() {
                super::$name(&super::Engine::Sqlite);
            })*
        }

        mod postgres {
            $(#[test]
            fn $name() {
                if let Some(engine) = super::Engine::postgres(concat!("postgres::", stringify!($name))) {
                    super::$name(&engine);
                }
            })*
        }
    };
}

mod access;
mod bank;
mod current;
mod database;
mod fixtures;
mod fixtures_of_releases;
mod fixtures_with_jobs;
mod fixtures_with_step_3;
mod hosts;
mod locks;
mod outbox;
mod printed;
mod start;
