//! The `clap` value parser for `--erl`.

use std::ffi::OsStr;
use std::ops::{Deref, DerefMut};
use std::str::FromStr;

use beamline_node::ErrorChain;
use beamline_node::environment::ErlFlagError;
use clap::builder::{TypedValueParser, ValueParser, ValueParserFactory};
use clap::error::ErrorKind;
use clap::{Arg, Command};

/// The [`erl` flags](beamline_node::ErlFlags) passed with `--erl`.
///
/// Unlike other `clap` values, an invalid value is not echoed in the error message, because it may contain a cookie.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErlFlags(beamline_node::ErlFlags);

impl Deref for ErlFlags {
    type Target = beamline_node::ErlFlags;

    fn deref(&self) -> &beamline_node::ErlFlags {
        &self.0
    }
}

impl DerefMut for ErlFlags {
    fn deref_mut(&mut self) -> &mut beamline_node::ErlFlags {
        &mut self.0
    }
}

impl From<ErlFlags> for beamline_node::ErlFlags {
    fn from(flags: ErlFlags) -> beamline_node::ErlFlags {
        flags.0
    }
}

impl FromStr for ErlFlags {
    type Err = ErlFlagError;

    fn from_str(text: &str) -> Result<ErlFlags, ErlFlagError> {
        text.parse().map(ErlFlags)
    }
}

impl ValueParserFactory for ErlFlags {
    type Parser = ValueParser;

    fn value_parser() -> ValueParser {
        ValueParser::new(ErlFlagsParser)
    }
}

/// A value parser that leaves the value out of its errors.
#[derive(Debug, Clone)]
struct ErlFlagsParser;

impl TypedValueParser for ErlFlagsParser {
    type Value = ErlFlags;

    fn parse_ref(&self, command: &Command, _: Option<&Arg>, value: &OsStr) -> Result<ErlFlags, clap::Error> {
        let invalid = |reason: String| {
            clap::Error::raw(ErrorKind::ValueValidation, format!("invalid value for '--erl <FLAGS>': {reason}\n"))
                .with_cmd(command)
        };
        let text = value.to_str().ok_or_else(|| invalid("not valid UTF-8".to_owned()))?;
        text.parse().map_err(|error: ErlFlagError| invalid(ErrorChain(&error).to_string()))
    }
}
