//! Text for TOML files.

use toml_writer::{ToTomlValue, TomlStringBuilder};

/// The text in double quotes and on one line, as a value or a key.
pub fn quoted(text: &str) -> String {
    TomlStringBuilder::new(text).as_basic().to_toml_value()
}
