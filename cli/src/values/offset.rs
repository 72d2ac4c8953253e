//! Where to start and stop reading: `start end N -N +N N:M @TIME @A:@B`, and the names that other tools use.

use std::str::FromStr;

use super::Time;

/// Where reading starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Begin {
    /// The first offset of the log.
    Start,
    /// The end of the log when the command begins.
    End,
    /// This offset.
    At(i64),
    /// This many offsets after the start.
    AfterStart(i64),
    /// This many offsets before the end, but not before the start.
    BeforeEnd(i64),
    /// The first record at or after a time.
    Time(Time),
}

/// Where reading stops: the first offset that is not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// The end of the log when the command begins.
    End,
    /// This offset.
    At(i64),
    /// The first record at or after a time.
    Time(Time),
}

/// Where to start and, optionally, where to stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetRange {
    /// The first record.
    pub(crate) from: Begin,
    /// The position after the last record; `None` reads without an end.
    pub(crate) to: Option<Until>,
}

impl OffsetRange {
    /// Whether both limits are times, and the second is the earlier one.
    pub(crate) fn has_swapped_times(self, now_ms: i64) -> bool {
        match (self.from, self.to) {
            (Begin::Time(from), Some(Until::Time(to))) => to.resolve(now_ms) < from.resolve(now_ms),
            _ => false,
        }
    }
}

impl FromStr for OffsetRange {
    type Err = String;

    fn from_str(text: &str) -> Result<OffsetRange, String> {
        let fail = || {
            let time = text.strip_prefix('@').unwrap_or(text);
            match time.parse::<Time>() {
                Ok(_) => format!("{text:?} is a time, not an offset: use @{text}"),
                // The text begins like a time.
                Err(why) if time.len() < text.len() || time.get(4..5) == Some("-") => why,
                Err(_) if format!("-{text}").parse::<Time>().is_ok() => {
                    format!("{text:?} is not a valid offset: use -{text} to start that long ago")
                }
                Err(_) => {
                    format!("{text:?} is not a valid offset: use start, end, N, -N, +N, N:M, @TIME or @A:@B")
                }
            }
        };
        let (from, to) = split(text);
        let from = parse_from(from).ok_or_else(fail)?;
        let to = match to {
            None => None,
            Some(to) => Some(parse_to(to).ok_or_else(fail)?),
        };
        if let (Begin::At(first), Some(Until::At(end))) = (from, to)
            && end < first
        {
            return Err(format!("{text:?} ends before it begins"));
        }
        Ok(OffsetRange { from, to })
    }
}

/// Splits a range. Times contain colons, so after a time only `:@`, `:end` and `:latest` separate the two parts.
fn split(text: &str) -> (&str, Option<&str>) {
    let at = if text.starts_with('@') {
        let at_end = |word| text.strip_suffix(word).map(str::len);
        text.find(":@").or_else(|| at_end(":end")).or_else(|| at_end(":latest"))
    } else {
        text.find(':')
    };
    match at {
        Some(at) => (&text[..at], Some(&text[at + 1..])),
        None => (text, None),
    }
}

fn parse_from(text: &str) -> Option<Begin> {
    match text {
        "start" | "beginning" | "earliest" => return Some(Begin::Start),
        "end" | "latest" => return Some(Begin::End),
        _ => {}
    }
    if let Some(time) = text.strip_prefix('@') {
        return time.parse().ok().map(Begin::Time);
    }
    if let Some(count) = text.strip_prefix('+') {
        return number(count).map(Begin::AfterStart);
    }
    if let Some(count) = text.strip_prefix('-') {
        // With a unit it can only be a time.
        return number(count).map(Begin::BeforeEnd).or_else(|| text.parse().ok().map(Begin::Time));
    }
    number(text).map(Begin::At)
}

fn parse_to(text: &str) -> Option<Until> {
    if matches!(text, "end" | "latest") {
        return Some(Until::End);
    }
    if let Some(time) = text.strip_prefix('@').or_else(|| text.starts_with('-').then_some(text)) {
        return time.parse().ok().map(Until::Time);
    }
    number(text).map(Until::At)
}

fn number(text: &str) -> Option<i64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn range(from: Begin, to: Option<Until>) -> OffsetRange {
        OffsetRange { from, to }
    }

    #[test]
    fn every_form_is_read() {
        let hour = Time::Ago(Duration::from_secs(3600));
        let noon = Time::At(1_767_268_800_000);
        for (text, expected) in [
            ("start", range(Begin::Start, None)),
            ("end", range(Begin::End, None)),
            ("17", range(Begin::At(17), None)),
            ("-5", range(Begin::BeforeEnd(5), None)),
            ("+5", range(Begin::AfterStart(5), None)),
            ("10:20", range(Begin::At(10), Some(Until::At(20)))),
            ("start:20", range(Begin::Start, Some(Until::At(20)))),
            ("-5:end", range(Begin::BeforeEnd(5), Some(Until::End))),
            ("@-1h", range(Begin::Time(hour), None)),
            ("@-1h:@5", range(Begin::Time(hour), Some(Until::Time(Time::At(5))))),
            ("@-1h:end", range(Begin::Time(hour), Some(Until::End))),
            ("@2026-01-01T12:00:00Z", range(Begin::Time(noon), None)),
            ("@2026-01-01T12:00:00Z:@-1h", range(Begin::Time(noon), Some(Until::Time(hour)))),
        ] {
            assert_eq!(text.parse::<OffsetRange>().unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn what_other_tools_say_is_understood_or_named() {
        let hour = Time::Ago(Duration::from_secs(3600));
        for (text, expected) in [
            ("earliest", range(Begin::Start, None)),
            ("beginning", range(Begin::Start, None)),
            ("latest", range(Begin::End, None)),
            ("earliest:latest", range(Begin::Start, Some(Until::End))),
            ("@-1h:latest", range(Begin::Time(hour), Some(Until::End))),
            ("-1h", range(Begin::Time(hour), None)),
            ("-1h:-1h", range(Begin::Time(hour), Some(Until::Time(hour)))),
        ] {
            assert_eq!(text.parse::<OffsetRange>().unwrap(), expected, "{text}");
        }
        for text in ["2026-01-01", "2026-01-01T12:00:00Z"] {
            let refused = text.parse::<OffsetRange>().unwrap_err();
            assert!(refused.ends_with(&format!("use @{text}")), "{refused}");
        }
        for (text, named) in [
            ("2026-01-01 12:00", "no time zone: use 2026-01-01T12:00:00Z"),
            ("@2026-01-01 12:00", "no time zone"),
            ("@yesterday", "is not a valid time: use 2026-11-25T08:00:00Z"),
            ("1h", "use -1h"),
            ("yesterday", "use start, end"),
        ] {
            let refused = text.parse::<OffsetRange>().unwrap_err();
            assert!(refused.contains(named), "{refused}");
        }
    }

    #[test]
    fn what_is_no_offset_is_refused() {
        for text in [
            "",
            "newest",
            "-1x",
            "+",
            "-",
            "--5",
            "+-5",
            "5:",
            ":5",
            "5:4",
            "@",
            "@x",
            "5:@x",
            "1e3",
            "99999999999999999999",
        ] {
            assert!(text.parse::<OffsetRange>().is_err(), "{text}");
        }
    }
}
