//! Pairs: `key=value`.

use std::str::FromStr;

use crate::units::plain_topic_value;

/// A key and a value. The value may be empty, and may contain `=`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pair {
    /// Never empty.
    pub key: String,
    /// Everything after the first `=`.
    pub value: String,
}

impl FromStr for Pair {
    type Err = String;

    fn from_str(text: &str) -> Result<Pair, String> {
        match text.split_once('=') {
            Some((key, value)) if !key.is_empty() => {
                Ok(Pair { key: key.to_owned(), value: value.to_owned() })
            }
            _ => Err(format!("expected KEY=VALUE but found {text:?}")),
        }
    }
}

/// Parses a pair of topic configuration, in which a duration or a size may have a unit. The broker gets a plain number.
pub fn config_pair(text: &str) -> Result<Pair, String> {
    let Pair { key, value } = text.parse()?;
    let value = plain_topic_value(&key, value).map_err(|why| format!("{key} {why}"))?;
    Ok(Pair { key, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_equals_sign_divides() {
        let pair: Pair = "a=b=c".parse().unwrap();
        assert_eq!((pair.key.as_str(), pair.value.as_str()), ("a", "b=c"));
        assert_eq!("a=".parse::<Pair>().unwrap().value, "");
        assert!("a".parse::<Pair>().is_err());
        assert!("=b".parse::<Pair>().is_err());
    }

    #[test]
    fn configuration_takes_durations_and_sizes() {
        assert_eq!(config_pair("retention.ms=7d").unwrap().value, "604800000");
        assert_eq!(config_pair("segment.bytes=64MiB").unwrap().value, "67108864");
    }
}
