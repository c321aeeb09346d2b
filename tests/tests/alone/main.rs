//! Tests that need the machine to themselves, because they use fixed ports or assert on timing. They form one binary,
//! which runs on a single thread.

mod chat;
mod compose;
mod demo;
mod dns_cluster;
mod namespaces;
mod pods;
mod walkthrough;
