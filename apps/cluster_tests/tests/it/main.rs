//! Tests of the example cluster, built as one binary with a module for each kind of node.

mod cluster;
mod elixir;
