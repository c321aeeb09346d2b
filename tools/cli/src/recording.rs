//! The flight recorder's settings, which `record` and `dashboard --record` share.

use std::path::Path;
use std::time::Duration;

use beamline_node::ErrorChain;
use beamline_observe::Sampler;
use beamline_observe::recording::Recorder;
use clap::Args;

use crate::connection::parse_duration;
use crate::error::CliError;

/// The pace and size of a recording.
#[derive(Debug, Args)]
pub(crate) struct RecordOptions {
    /// Time between recorded frames, from 1s to 10s
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_interval, requires = "record")]
    interval: Duration,
    /// Size limit of the recording in MiB. The oldest frames are deleted first
    #[arg(long, value_name = "MIB", default_value_t = 256, value_parser = clap::value_parser!(u32).range(1..), requires = "record")]
    max_size: u32,
}

/// Growth is measured from six scans within a minute, which sets the upper limit.
fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    let is_valid = (Duration::from_secs(1)..=Duration::from_secs(10)).contains(&interval);
    if is_valid { Ok(interval) } else { Err("the interval must be between 1s and 10s".to_owned()) }
}

impl RecordOptions {
    /// Opens the directory.
    pub(crate) fn open(&self, directory: &Path) -> Result<Recorder, CliError> {
        Recorder::open(directory, u64::from(self.max_size) << 20).map_err(CliError::config)
    }

    /// Records until the future is dropped.
    pub(crate) async fn record(&self, recorder: Recorder, sampler: &Sampler) {
        eprintln!("recording up to {} MiB; every process is scanned once per {:?}", self.max_size, self.interval);
        recorder.run(sampler, self.interval, |error| eprintln!("{}; retrying", ErrorChain(&error))).await;
    }
}
