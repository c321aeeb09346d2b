//! Tests that need the machine to themselves, because they use fixed ports or assert on timing. They form one binary,
//! which runs on a single thread.

mod bank;
mod compose;
mod demo;
mod pods;
mod walkthrough;
