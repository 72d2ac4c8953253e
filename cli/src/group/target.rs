//! The new place of committed offsets: `start end OFFSET @TIME +N -N`.

use std::str::FromStr;

use caudal_client::administration::groups::SeekTo;

use crate::values::Time;

/// The value of `--to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// The first record of the log.
    Start,
    /// The end of the log.
    End,
    /// This offset.
    At(i64),
    /// This many records forward, or backward.
    Shift(i64),
    /// The first record at or after a time.
    Time(Time),
}

impl Target {
    /// The place for a command that began at `now_ms`.
    pub(crate) fn seek(self, now_ms: i64) -> SeekTo {
        match self {
            Target::Start => SeekTo::Start,
            Target::End => SeekTo::End,
            Target::At(offset) => SeekTo::Offset(offset),
            Target::Shift(records) => SeekTo::Shift(records),
            Target::Time(time) => SeekTo::TimestampMs(time.resolve(now_ms)),
        }
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        let fail = || match text.parse::<Time>() {
            Ok(_) => format!("{text:?} is a time: use @{text}"),
            Err(_) => format!("{text:?} is not a valid position: use start, end, OFFSET, @TIME, +N or -N"),
        };
        let number = |digits: &str| match digits.bytes().all(|byte| byte.is_ascii_digit()) {
            true => digits.parse::<i64>().map_err(|_| fail()),
            false => Err(fail()),
        };
        match text.as_bytes() {
            b"start" | b"beginning" | b"earliest" => Ok(Target::Start),
            b"end" | b"latest" => Ok(Target::End),
            [b'@', ..] => text[1..].parse().map(Target::Time).map_err(|_| fail()),
            [b'+', ..] => number(&text[1..]).map(Target::Shift),
            // With a unit it can only be a time.
            [b'-', ..] => {
                let shift = number(&text[1..]).map(|back| Target::Shift(-back));
                shift.or_else(|refused| text.parse().map(Target::Time).map_err(|_| refused))
            }
            _ => number(text).map(Target::At),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn every_form_is_read() {
        for (text, target, seek) in [
            ("start", Target::Start, SeekTo::Start),
            ("end", Target::End, SeekTo::End),
            ("0", Target::At(0), SeekTo::Offset(0)),
            ("+10", Target::Shift(10), SeekTo::Shift(10)),
            ("-10", Target::Shift(-10), SeekTo::Shift(-10)),
            ("@-1s", Target::Time(Time::Ago(Duration::from_secs(1))), SeekTo::TimestampMs(4000)),
            ("@77", Target::Time(Time::At(77)), SeekTo::TimestampMs(77)),
            (
                "@1795593600",
                Target::Time(Time::At(1_795_593_600_000)),
                SeekTo::TimestampMs(1_795_593_600_000),
            ),
            ("earliest", Target::Start, SeekTo::Start),
            ("latest", Target::End, SeekTo::End),
            ("-1s", Target::Time(Time::Ago(Duration::from_secs(1))), SeekTo::TimestampMs(4000)),
        ] {
            assert_eq!(text.parse::<Target>().unwrap(), target, "{text}");
            assert_eq!(target.seek(5000), seek, "{text}");
        }
    }

    #[test]
    fn what_is_no_target_is_refused() {
        for text in
            ["", "+", "-", "@", "@x", "5:6", "soon", "2026-01-01", "1e3", "--5", "99999999999999999999"]
        {
            assert!(text.parse::<Target>().is_err(), "{text}");
        }
    }
}
