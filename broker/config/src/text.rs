//! Reads a configuration file as text.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use caudal_text::{decode, locate};

use super::ConfigError;
use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Reads a file as UTF-8, or as UTF-16 if it has a byte order mark.
///
/// # Errors
/// It cannot be read, is too large for a configuration, or is in another encoding.
pub fn read_text(path: &Path) -> Result<String, ConfigError> {
    let unreadable = |source| ConfigError::Read { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    // A pipe or a device has no size, and may never end.
    let file = File::open(path).map_err(unreadable)?;
    file.take(CONFIG_FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > CONFIG_FILE_BYTES_MAX {
        return Err(ConfigError::TooLarge { path: path.to_owned() });
    }
    decode(&bytes).map_err(|line| ConfigError::Encoding { path: path.to_owned(), line })
}

/// The line where a text stops being TOML, from 1, and why.
pub fn not_toml(text: &str, error: &toml::de::Error) -> (usize, String) {
    locate(text, error.span().map_or(0, |span| span.start), error.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_that_only_looks_like_one_of_tomls_is_named() {
        let why = |text: &str| not_toml(text, &toml::from_str::<toml::Table>(text).unwrap_err());
        for (text, name) in [
            ("shards = 1\n[log]\nlevel = \u{201c}warn\u{201d}\n", "U+201C on this line is not the quote \""),
            ("\n\nlevel = \u{2018}warn\u{2019}", "U+2018 on this line is not the quote '"),
            ("\r\n\r\nshards =\u{a0}3", "U+00A0 on this line is not a space"),
        ] {
            let (line, why) = why(text);
            assert!(line == 3 && why.contains(name), "{text}: line {line}: {why}");
        }
        assert!(!why("# \u{201c}\nshards = = 3").1.contains("U+"));
    }
}
