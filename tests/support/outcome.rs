//! Checks of what a command has printed.

use caudal_harness::Output;
use serde_json::Value;

pub trait Outcome {
    /// Asserts the exit code, and a part of standard error. With code 0, the part is a warning.
    #[track_caller]
    fn assert_fails(&self, code: i32, text: &str);

    /// The document on standard output, whatever the exit code is; null if there is none.
    fn json_or_null(&self) -> Value;
}

impl Outcome for Output {
    fn assert_fails(&self, code: i32, text: &str) {
        assert!(self.code == code && self.stderr.contains(text), "expected {code} and {text:?}: {self:?}");
    }

    fn json_or_null(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_default()
    }
}
