//! Checks the numbers of a column that fills a schema's date, time or timestamp field.
//!
//! Such a field takes a number for a count of its units since 1970 or since midnight, but exports also write dates as
//! `20260301`, as a spreadsheet's `46082`, or in another unit. This module only rejects them; the user declares the format.

use std::ops::Range;

use super::number::{self, Number};
use crate::date::{self, DAY_NANOS, DateFormat, SECOND_NANOS, UNITS};
use crate::error::{declare, excerpt};
use crate::{Error, Problem, TimeField, TimeKind};

/// 0001-01-01 and 9999-12-31 in days since 1970, which databases use for "always" and "never".
const OPEN_ENDS: [i128; 2] = [-719_162, 2_932_896];

/// The years 2050 to 2069, which as serial numbers are 1980 to 1999. Later days are far more likely serial numbers.
const DISTANT_DAYS: Range<i128> = 29_220..36_525;

/// The years 1900 to 2199.
const TIMESTAMP_DAYS: Range<i128> = -25_567..84_006;

/// The years 1969 and 1970, into which counts of a larger unit and most dates without separators fall.
const EPOCH_DAYS: Range<i128> = -365..365;

/// The first four minutes of a day, into which `235959` and counts of a larger unit fall.
const EARLY_NANOS: i128 = 240 * SECOND_NANOS as i128;

/// The years of the dates that a message suggests.
const YEARS: Range<i128> = 1900..2100;

/// Times of twelve digits, which as milliseconds lie between 1973 and 2001.
const TWELVE_DIGITS: [&str; 3] = ["%Y%m%d%H%M", "%y%m%d%H%M%S", "%d%m%Y%H%M"];

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    /// A plausible count.
    Count,
    /// Zero or an open end, which says nothing about the other values.
    Neutral,
    /// A count only if most other values are.
    Doubtful,
    Implausible,
}

#[derive(Clone)]
pub(super) struct Counts {
    field: TimeField,
    plausible: u64,
    doubtful: u64,
    /// The line and the text of the first value with each of these verdicts.
    first_doubtful: Option<(u64, String)>,
    first_implausible: Option<(u64, String)>,
    /// The first plausible count or ISO 8601 text, which a format for the whole column would change or reject.
    first_valid: Option<(u64, String)>,
    has_iso: bool,
}

impl Counts {
    pub(super) fn new(field: TimeField) -> Counts {
        Counts {
            field,
            plausible: 0,
            doubtful: 0,
            first_doubtful: None,
            first_implausible: None,
            first_valid: None,
            has_iso: false,
        }
    }

    /// Accepts text that is not a number, because the encoder does not misread it.
    pub(super) fn observe(&mut self, line: u64, text: &str) {
        let Some(value) = value_of(text) else {
            if is_iso(text) {
                self.has_iso = true;
                self.first_valid.get_or_insert_with(|| (line, excerpt(text)));
            }
            return;
        };

        match judge(self.field, text, value) {
            Verdict::Count => {
                self.plausible += 1;
                self.first_valid.get_or_insert_with(|| (line, excerpt(text)));
            }
            Verdict::Neutral => {}
            Verdict::Doubtful => {
                self.doubtful += 1;
                self.first_doubtful.get_or_insert_with(|| (line, excerpt(text)));
            }
            Verdict::Implausible => {
                self.first_implausible.get_or_insert_with(|| (line, excerpt(text)));
            }
        }
    }

    /// Fails unless the numbers are counts.
    pub(super) fn finish(&self, column: &str, warnings: &mut Vec<String>) -> Result<(), Error> {
        let outweighing = self.first_doubtful.as_ref().filter(|_| self.doubtful >= self.plausible);
        if let Some((line, text)) = self.first_implausible.iter().chain(outweighing).min() {
            let explanation = self.explain(column, *line, text);
            return Err(
                Problem::Count { column: column.to_owned(), value: text.clone(), explanation }.at(*line)
            );
        }

        if let Some((line, text)) = &self.first_doubtful
            && let Some(reading) = reading(self.field, text)
        {
            warnings.push(format!(
                "column {column:?}: {text:?} on line {line} is read as {reading}, like the other values"
            ));
        }
        Ok(())
    }

    /// The rest of the error's sentence, with the flags that resolve it.
    fn explain(&self, column: &str, line: u64, text: &str) -> String {
        let field = self.field;
        let reading = reading(field, text);
        let can_be_number = reading.is_some() && !self.has_iso && fits(field, text);
        let alternative = |condition: &str| {
            if can_be_number {
                format!(", or pass {} if {condition}", declare(column, "number"))
            } else {
                String::new()
            }
        };
        if is_rounded(text) {
            let alternative = alternative("it is exact");
            return format!(
                "seems to have been rounded by a spreadsheet: export the column with all of its digits{alternative}"
            );
        }

        let problem = match (reading, field.kind) {
            (Some(reading), _) => format!("would be stored as {reading}"),
            (None, TimeKind::Date) => "is a number, but its field is a date".to_owned(),
            (None, TimeKind::Time) => "is a number, but its field is a time".to_owned(),
            (None, _) => "is a number, but its field is a timestamp".to_owned(),
        };
        let alternative = alternative("the number is correct");
        match &self.first_valid {
            Some((valid_line, valid)) => format!(
                "{problem}, but other values, such as {valid:?} on line {valid_line}, are plausible as they are: correct \
                 line {line} or omit it with --skip-lines {line}{alternative}"
            ),
            None => format!("{problem}: {}{alternative}", format_advice(field, column, text)),
        }
    }
}

/// The number that the encoder would get. Of the two readings of `46.082`, only the whole number can be a count.
fn value_of(text: &str) -> Option<f64> {
    if let Ok(integer) = text.parse::<i64>() {
        return Some(integer as f64);
    }

    // Unlike `Number::approximate`, this keeps `20513.0` whole.
    let values = number::readings(text).map(|reading| {
        let mut json = Vec::new();
        reading?.write_json(false, &mut json);
        str::from_utf8(&json).ok()?.parse::<f64>().ok()
    });
    let whole = values.into_iter().flatten().find(|value| value.fract() == 0.0);
    whole.or(values[0]).or(values[1]).or_else(|| text.parse().ok().filter(|value: &f64| value.is_finite()))
}

/// Whether it has the form `1.77235E+12`, which has lost most digits of a timestamp.
fn is_rounded(text: &str) -> bool {
    number::readings(text).iter().flatten().any(Number::is_rounded)
}

fn judge(field: TimeField, text: &str, value: f64) -> Verdict {
    let Some(unit) = field.unit_nanos else { return Verdict::Implausible };
    let is_padded = matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]);
    // `0000` is midnight, but `00000000` is how some programs write a missing date.
    if value == 0.0 && (!is_padded || field.kind == TimeKind::Time) {
        return Verdict::Neutral;
    }
    if is_padded || value.fract() != 0.0 || is_rounded(text) {
        return Verdict::Implausible;
    }

    // A double would round the last microsecond of 9999 into the next day.
    let count = text.parse::<i128>().unwrap_or(value as i128);
    let nanos = count.saturating_mul(unit.into());
    let days = nanos.div_euclid(DAY_NANOS.into());
    match field.kind {
        TimeKind::Time if days != 0 => Verdict::Implausible,
        TimeKind::Time if nanos < EARLY_NANOS => Verdict::Doubtful,
        TimeKind::Time => Verdict::Count,

        _ if OPEN_ENDS.contains(&days) => Verdict::Neutral,
        TimeKind::Date if DISTANT_DAYS.contains(&days) || YEARS.contains(&count) => Verdict::Doubtful,
        TimeKind::Date if (OPEN_ENDS[0]..DISTANT_DAYS.start).contains(&days) => Verdict::Count,
        TimeKind::Date => Verdict::Implausible,

        // Dates of birth are whole days, which a count of the wrong unit rarely is.
        _ if EPOCH_DAYS.contains(&days) && nanos % i128::from(DAY_NANOS) == 0 => Verdict::Doubtful,
        _ if EPOCH_DAYS.contains(&days) || !TIMESTAMP_DAYS.contains(&days) => Verdict::Implausible,
        _ if text.len() == 12 && first_match(&TWELVE_DIGITS, text, field.kind).is_some() => Verdict::Doubtful,
        _ => Verdict::Count,
    }
}

/// What the field would make of the number, such as `days since 1970 (2096-03-02)`. `None` if it would reject it.
fn reading(field: TimeField, text: &str) -> Option<String> {
    let (_, unit, unit_nanos) = UNITS.iter().find(|(.., nanos)| Some(*nanos) == field.unit_nanos)?;
    let value = value_of(text).filter(|value| value.fract() == 0.0)?;
    let moment = date::format_nanos((value as i128).saturating_mul((*unit_nanos).into()), field.kind);

    Some(if field.kind == TimeKind::Time {
        format!("{unit} since midnight ({})", moment.as_deref().unwrap_or("outside the day"))
    } else {
        format!("{unit} since 1970 ({})", moment.as_deref().unwrap_or("outside the years 1 to 9999"))
    })
}

/// Whether the text begins like a date or a time in ISO 8601.
fn is_iso(text: &str) -> bool {
    matches!(
        text.as_bytes(),
        [b'0'..=b'9', _, _, _, b'-', _, _, b'-', b'0'..=b'9', ..] | [b'0'..=b'9', _, b':', b'0'..=b'9', ..]
    )
}

/// Whether the number fits in the field's integer, which has 32 bits for days and for the milliseconds of a day.
fn fits(field: TimeField, text: &str) -> bool {
    let is_narrow =
        field.kind == TimeKind::Date || (field.kind == TimeKind::Time && field.unit_nanos >= Some(1_000_000));
    let limit = if is_narrow { 2f64.powi(31) } else { 2f64.powi(63) };
    value_of(text).is_some_and(|value| (-limit..limit).contains(&value))
}

/// Whether a date or a time in ISO 8601 has a part that is smaller than the field's unit.
fn is_too_precise(field: TimeField, moment: &str) -> bool {
    if field.kind == TimeKind::Date {
        return moment.contains('T') && !moment.ends_with("T00:00:00");
    }

    let Some((_, fraction)) = moment.trim_end_matches('Z').split_once('.') else { return false };
    let nanos: i64 = format!("{fraction:0<9}").parse().unwrap_or(0);
    field.unit_nanos.is_some_and(|unit| nanos % unit != 0)
}

/// What to do with a number in a column that has no plausible value.
fn format_advice(field: TimeField, column: &str, text: &str) -> String {
    match guess(field.kind, text) {
        Some((_, moment)) if is_too_precise(field, &moment) => format!(
            "if it means {moment}, it is more precise than the field, so round the column in the file or change the \
             field's type"
        ),
        Some((format, moment)) => {
            format!("pass {} if it means {moment}", declare(column, &format!("date:{format}")))
        }
        None => format!("pass {} with its format", declare(column, "date:FORMAT")),
    }
}

/// The likeliest format of a number, and what the number means in it.
fn guess(kind: TimeKind, text: &str) -> Option<(&'static str, String)> {
    let whole = text.split(['.', ',']).next().unwrap_or(text);
    let formats: &[&str] = match (kind, whole.len()) {
        (TimeKind::Time, _) if whole == "0" => &["excel"],
        (TimeKind::Time, _) => &["%H%M", "%H%M%S", "%H.%M", "epoch-seconds", "epoch-millis", "epoch-micros"],
        (_, 5) => &["excel"],
        // The order of the day and the month cannot be told from one value, so only formats that begin with the year are tried.
        (_, 8) => &["%Y%m%d"],
        (_, 9 | 10) => &["%Y%m%d%H", "epoch-seconds"],
        (_, 12 | 13) => &["%Y%m%d%H%M", "%y%m%d%H%M%S", "epoch-millis"],
        (_, 14) => &["%Y%m%d%H%M%S"],
        (_, 15 | 16) => &["epoch-micros"],
        (_, 17) => &["%Y%m%d%H%M%S%f"],
        (_, 18 | 19) => &["epoch-nanos"],
        _ => &[],
    };
    first_match(formats, text, kind)
}

/// The first format that gives a time of day or a date in the [`YEARS`], and its result.
fn first_match(formats: &[&'static str], text: &str, kind: TimeKind) -> Option<(&'static str, String)> {
    for name in formats {
        let format = DateFormat::new(name).expect("invariant: the guessed formats are valid");
        let Some(moment) = format.for_field(kind).convert(text) else { continue };
        let year = moment.split('-').next().and_then(|year| year.parse::<i128>().ok());
        if year.is_none_or(|year| YEARS.contains(&year)) {
            return Some((*name, moment));
        }
    }
    None
}
