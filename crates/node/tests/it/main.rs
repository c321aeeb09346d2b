//! Integration tests for nodes, built as one binary with a module for each topic.

#![allow(clippy::unwrap_used, reason = "tests should panic when a step fails")]

mod activity;
mod casts;
#[cfg(target_os = "linux")]
mod churn;
mod common;
mod connections;
mod dialing;
mod discovery;
mod drain;
mod environment;
mod epmd;
mod exits;
mod flow;
mod functions;
mod gen_server;
mod global;
mod handles;
mod hosted;
mod kill_on_drop;
mod limits;
mod log;
mod metrics;
mod observer;
mod pg;
mod processes;
mod races;
mod registration;
mod rejections;
mod replies;
mod runtimes;
mod services;
mod singleton;
mod spans;
mod supervisor;
mod ticks;
mod timers;
mod two_nodes;
mod typed;
mod visibility;
