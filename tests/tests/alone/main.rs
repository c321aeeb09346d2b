//! Tests that use fixed ports, or need the machine to themselves. They form one binary, which runs on a single thread.

mod bank;
mod builder_image;
mod compose;
mod demo;
mod pods;
mod reach;
mod static_lookups;
mod walkthrough;
