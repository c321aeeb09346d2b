//! The commands of `beamline`, and its pages.

mod bounded_work;
mod dashboard;
mod doctor;
mod footprint;
mod guest_names;
mod heavy_browser;
mod incident;
mod logs_and_traces;
mod manifests;
mod peer_text;
mod programs;
mod reach;
mod rpc;
mod shell;
mod shell_keys;
mod shell_language;
mod terminal_observer;
