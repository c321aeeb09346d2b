//! Deprecated names that forward to the current ones.

use crate::{MetricsRecorder, RecorderError, SecretError, Token, Web};

#[doc(hidden)]
impl MetricsRecorder {
    #[deprecated(since = "0.1.1", note = "use `install`")]
    pub fn begin() -> Result<Self, RecorderError> {
        Self::install()
    }
}

#[doc(hidden)]
impl Token {
    #[deprecated(since = "0.1.1", note = "use `parse`")]
    pub fn kept(text: &str) -> Result<Self, SecretError> {
        Self::parse(text)
    }
}

#[doc(hidden)]
impl Web {
    #[deprecated(since = "0.1.1", note = "use `sign_in_url`")]
    pub fn entry(&self, origin: &str) -> String {
        self.sign_in_url(origin)
    }

    #[deprecated(since = "0.1.1", note = "use `single_use_url`")]
    pub fn entry_once(&mut self, origin: &str) -> String {
        self.single_use_url(origin)
    }
}
