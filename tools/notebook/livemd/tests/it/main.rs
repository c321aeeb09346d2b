//! Integration tests for `beamline-livemd`, built as one binary with a module per topic.

mod limits;
