//! Validates a `strptime` format, and reads values with it.

use std::ops::Range;

use jiff::civil::DateTime;
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::{Offset, TimeZone};

use super::is_digits;

/// A moment whose every part has its full number of digits.
const WIDEST: DateTime = DateTime::constant(2026, 11, 22, 22, 44, 55, 123_456_789);

/// The letters of the directives that can be read.
const SUPPORTED: &str = "%AaBbCDdeFfGgHhIjklMmNnPpRSsTtUuVWwYyz";

/// Each directive for an offset accepts all of these: `+0200`; `+02:00` and `+02`; and `Z`.
const OFFSETS: [&str; 3] = ["%z", "%:::z", "Z"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pattern {
    pub(super) text: String,
    /// Only if its values consist of digits without separators.
    width: Option<usize>,
    /// The text with each of the [`OFFSETS`]; empty if it has no offset.
    with_offsets: Vec<String>,
}

impl Pattern {
    /// Rejects a format that could read no value, or that would drop a part of each.
    pub(super) fn new(text: &str) -> Result<Pattern, String> {
        let directives = directives(text)?;
        check_repetitions(&directives)?;

        let mut with_offsets = Vec::new();
        if let Some((_, at)) = directives.iter().find(|(letter, _)| *letter == 'z') {
            with_offsets.extend(OFFSETS.map(|offset| [&text[..at.start], offset, &text[at.end..]].concat()));
        }

        // A fraction of a second has any number of digits.
        let sample = strtime::format(text, WIDEST).ok().filter(|_| !text.contains(['f', 'N']));
        let width = sample.filter(|sample| is_digits(sample)).map(|sample| sample.len());
        let pattern = Pattern { text: text.to_owned(), width, with_offsets };

        // A complete format reads what it has written.
        let written = WIDEST.to_zoned(TimeZone::UTC).and_then(|moment| strtime::format(text, &moment));
        match pattern.convert(&written.map_err(|error| error.to_string())?) {
            Some(_) => Ok(pattern),
            None => Err("the format is incomplete: a date needs a year, a month (%m) and a day, minutes (%M) need an \
                         hour, and an offset needs a date"
                .to_owned()),
        }
    }

    pub(super) fn convert(&self, text: &str) -> Option<String> {
        let parsed = self.parse(text)?;

        // `%Y` also accepts `26`, as the year 26.
        if parsed.year().is_some_and(|year| year < 100 && !text.contains(&format!("{year:04}"))) {
            return None;
        }

        let has_date = parsed.year().is_some()
            || parsed.iso_week_year().is_some()
            || parsed.month().is_some()
            || parsed.day().is_some()
            || parsed.day_of_year().is_some();
        let has_time = parsed.hour().or(parsed.minute()).or(parsed.second()).is_some();
        Some(match (parsed.offset(), parsed.timestamp()) {
            (Some(offset), _) => parsed.to_timestamp().ok()?.display_with_offset(offset).to_string(),
            (None, Some(timestamp)) => timestamp.to_string(),
            (None, None) if has_time && has_date => parsed.to_datetime().ok()?.to_string(),
            (None, None) if has_time => parsed.to_time().ok()?.to_string(),
            (None, None) => parsed.to_date().ok()?.to_string(),
        })
    }

    fn parse(&self, text: &str) -> Option<BrokenDownTime> {
        if !self.with_offsets.is_empty() {
            let mut parsed = self.with_offsets.iter().find_map(|format| strtime::parse(format, text).ok())?;
            parsed.set_offset(parsed.offset().or(Some(Offset::UTC)));
            return Some(parsed);
        }

        match self.width {
            // Spreadsheets drop leading zeros, and `strptime` would read the 130 that remains of 0130 as 13:00.
            Some(width) if is_digits(text) && text.len() < width => {
                let has_lost_zeros = !self.text.starts_with("%Y") && (text == "0" || !text.starts_with('0'));
                strtime::parse(&self.text, format!("{text:0>width$}")).ok().filter(|_| has_lost_zeros)
            }
            _ => strtime::parse(&self.text, text).ok(),
        }
    }
}

/// The letter and the place of each directive.
fn directives(text: &str) -> Result<Vec<(char, Range<usize>)>, String> {
    let mut found = Vec::new();
    let mut letters = text.char_indices();
    while let Some((start, _)) = letters.find(|(_, letter)| *letter == '%') {
        // Flags, a width, colons and a dot can precede the letter.
        let (last, letter) = letters
            .find(|(_, letter)| !letter.is_ascii_digit() && !"-_^#:.".contains(*letter))
            .ok_or("the format ends within a directive: write %% for a percent sign")?;
        let at = start..last + letter.len_utf8();

        if !SUPPORTED.contains(letter) {
            let advice = match letter {
                'Q' | 'Z' => {
                    ", because names of time zones are not read: export the times with an offset, and use %z"
                }
                _ => ": write the format with %Y, %m, %d, %H, %M, %S, %.f and %z",
            };
            return Err(format!("{} is not supported{advice}", &text[at]));
        }
        found.push((letter, at));
    }
    Ok(found)
}

/// In `%F %H:%m`, the minutes would replace the month.
fn check_repetitions(directives: &[(char, Range<usize>)]) -> Result<(), String> {
    let letters: String = directives.iter().map(|(letter, _)| letter).collect();
    let parts = letters.replace('F', "Ymd").replace('D', "mdy").replace('T', "HMS").replace('R', "HM");

    match parts.chars().find(|part| !"%nt".contains(*part) && parts.matches(*part).count() > 1) {
        Some(part @ ('m' | 'M')) => {
            Err(format!("the format reads %{part} twice: %m is the month, and %M the minute"))
        }
        Some(part) => Err(format!("the format reads %{part} twice: remove one")),
        None => Ok(()),
    }
}
