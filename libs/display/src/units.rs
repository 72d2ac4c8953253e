//! Durations and sizes as people write them: `1h30m`, `64MiB`.

use std::ops::Range;

pub use caudal_proto::duration::parse_duration;

use crate::duration::exact_duration;

/// The units in which sizes are written, in bytes.
pub(crate) const BINARY_SIZES: [(&str, u64); 4] =
    [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// The other units that are read.
const OTHER_SIZES: [(&str, u64); 7] = [
    ("", 1),
    ("B", 1),
    ("kB", 1_000),
    ("KB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
];

/// The limits of time after which records or tombstones are gone for good.
const RETENTIONS: [&str; 2] = ["retention.ms", "delete.retention.ms"];

/// Such a limit without a unit was meant as days if it is in this range.
const DAYS: Range<u64> = 1..1000;

/// Reads a size in bytes. `KiB`, `MiB` and so on are powers of 1024, `kB` or `KB`, `MB` and so on powers of 1000.
///
/// # Errors
/// As [`parse_duration`].
pub fn parse_size(text: &str) -> Result<u64, String> {
    let fail = || format!("{text:?} is not a size: write 4096, 64KiB, 1MiB or 10GiB");
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let number: u64 = text[..digits].parse().map_err(|_| fail())?;
    let (_, unit) = BINARY_SIZES
        .iter()
        .chain(&OTHER_SIZES)
        .find(|(name, _)| *name == &text[digits..])
        .ok_or_else(fail)?;
    number.checked_mul(*unit).ok_or_else(|| format!("{text:?} is too large for a size"))
}

/// Converts a topic value: a key that ends in `.ms` accepts `7d`, and one that ends in `.bytes` accepts `64MiB`. Any other text
/// is returned as it is, and the check of the key refuses it if it is not valid.
///
/// # Errors
/// A retention such as `7`, which as milliseconds would delete every record. The message does not name the key.
pub fn plain_topic_value(key: &str, value: String) -> Result<String, String> {
    if let Ok(number) = value.trim().parse()
        && needs_unit(key, number)
    {
        return Err(format!("needs a unit: write {number}d for days, or {number}ms for milliseconds"));
    }

    if key.ends_with(".ms")
        && let Ok(duration) = parse_duration(&value)
    {
        Ok(duration.as_millis().to_string())
    } else if key.ends_with(".bytes")
        && let Ok(bytes) = parse_size(&value)
    {
        Ok(bytes.to_string())
    } else {
        Ok(value)
    }
}

fn needs_unit(key: &str, number: u64) -> bool {
    RETENTIONS.contains(&key) && DAYS.contains(&number)
}

/// The reverse of [`plain_topic_value`]: a duration or a size in the largest unit that divides it. Other values are unchanged.
pub fn with_unit(key: &str, value: &str) -> String {
    // The parser of durations counts nanoseconds, so it cannot read a longer one.
    let number = value.parse::<u64>().ok().filter(|number| (1..u64::MAX / 2_000_000).contains(number));
    let written = number.and_then(|number| match key.rsplit('.').next()? {
        "ms" => match exact_duration(number) {
            (_, "ms") if !needs_unit(key, number) => None,
            (count, "m") => Some((count, "min")),
            other => Some(other),
        },
        "bytes" => {
            let (unit, size) = BINARY_SIZES.into_iter().find(|(_, size)| number.is_multiple_of(*size))?;
            Some((number / size, unit))
        }
        _ => None,
    });
    written.map_or_else(|| value.to_owned(), |(count, unit)| format!("{count}{unit}"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn durations_are_numbers_with_units() {
        for (text, ms) in [
            ("0", 0),
            ("500ms", 500),
            ("10s", 10_000),
            ("7d", 7 * 86_400_000),
            ("1h30m", 5_400_000),
            ("2w", 14 * 86_400_000),
            ("7days", 7 * 86_400_000),
            ("1hour30min", 5_400_000),
        ] {
            assert_eq!(parse_duration(text).unwrap(), Duration::from_millis(ms), "{text}");
        }
    }

    #[test]
    fn what_is_no_duration_is_refused() {
        for text in
            ["", "10", "s", "10 s", "-1h", "1.5s", "10S", "1x", "99999999999999999999s", "40000w", "1sé"]
        {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn sizes_are_bytes_with_an_optional_unit() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4096),
            ("64KiB", 65_536),
            ("1MiB", 1 << 20),
            ("10GiB", 10 << 30),
            ("100KB", 100_000),
            ("5MB", 5_000_000),
        ] {
            assert_eq!(parse_size(text).unwrap(), bytes, "{text}");
        }
    }

    #[test]
    fn what_is_no_size_is_refused() {
        for text in ["", "KiB", "-1", "1.5MiB", "1 MiB", "1mib", "1K", "99999999999TiB", "1é"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_topic_takes_durations_and_sizes_by_its_keys() {
        for (key, given, plain) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "-1", "-1"),
            ("retention.ms", "1000", "1000"),
            ("segment.bytes", "64MiB", "67108864"),
            ("durability", "memory", "memory"),
            ("retention.bytes", "many", "many"),
        ] {
            assert_eq!(plain_topic_value(key, given.to_owned()).unwrap(), plain, "{key}={given}");
        }
    }

    #[test]
    fn a_tiny_retention_needs_a_unit_and_is_written_with_one() {
        for key in RETENTIONS {
            for days in ["1", "7", "365", "999"] {
                let error = plain_topic_value(key, days.to_owned()).unwrap_err();
                assert!(
                    error.contains(&format!("{days}d")) && error.contains(&format!("{days}ms")),
                    "{error}"
                );
                assert_eq!(plain_topic_value(key, with_unit(key, days)).unwrap(), days);
            }
            assert_eq!(plain_topic_value(key, "0".to_owned()).unwrap(), "0");
        }
        assert_eq!(plain_topic_value("local.retention.ms", "1".to_owned()).unwrap(), "1");
    }
}
