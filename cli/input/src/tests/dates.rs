//! Date formats, and numbers in the columns of a schema's dates and times.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{TimeField, TimeKind};

const DATE: TimeField = field(TimeKind::Date, 86_400_000_000_000);
const TIME_MILLIS: TimeField = field(TimeKind::Time, 1_000_000);
const TIME_MICROS: TimeField = field(TimeKind::Time, 1_000);
const MILLIS: TimeField = field(TimeKind::Timestamp, 1_000_000);
const MICROS: TimeField = field(TimeKind::Timestamp, 1_000);
const NANOS: TimeField = field(TimeKind::Timestamp, 1);
const LOCAL_MILLIS: TimeField = field(TimeKind::LocalTimestamp, 1_000_000);
const WITHOUT_UNIT: TimeField = TimeField { kind: TimeKind::Timestamp, unit_nanos: None };

const fn field(kind: TimeKind, unit_nanos: i64) -> TimeField {
    TimeField { kind, unit_nanos: Some(unit_nanos) }
}

/// Reads the column `t`, whose values are separated by spaces, for a field of this type.
fn load(time: TimeField, values: &str, flags: &str) -> Result<Output, String> {
    let mut options = options(&format!("--delimiter ; --header-line 1 --totals keep {flags}"));
    options.time_fields.push(("t".to_owned(), time));
    let input = format!("t\n{}\n", values.replace(' ', "\n"));
    Output::of(open_csv(file(input), &options, &AtomicU64::new(0)))
}

#[test]
fn a_number_that_would_be_misread_is_rejected_and_the_suggested_format_converts_it() {
    for (time, value, format, expected) in [
        (DATE, "20260301", "%Y%m%d", "2026-03-01"),
        (DATE, "=\"20260301\"", "%Y%m%d", "2026-03-01"),
        (DATE, "46082", "excel", "2026-03-01"),
        (DATE, "46082.0", "excel", "2026-03-01"),
        (DATE, "31048", "excel", "1985-01-01"),
        (DATE, "1772323200", "epoch-seconds", "2026-03-01"),
        (MILLIS, "1772352000", "epoch-seconds", "2026-03-01T08:00:00Z"),
        (MILLIS, "1772352000.25", "epoch-seconds", "2026-03-01T08:00:00.25Z"),
        (MILLIS, "1772352000000000", "epoch-micros", "2026-03-01T08:00:00Z"),
        (MILLIS, "20260301", "%Y%m%d", "2026-03-01"),
        (MILLIS, "202603010800", "%Y%m%d%H%M", "2026-03-01T08:00:00"),
        (MILLIS, "20260301080000", "%Y%m%d%H%M%S", "2026-03-01T08:00:00"),
        (MILLIS, "46082,33333", "excel", "2026-03-01T08:00:00"),
        (MICROS, "1772352000000", "epoch-millis", "2026-03-01T08:00:00Z"),
        (MICROS, "20260301080000", "%Y%m%d%H%M%S", "2026-03-01T08:00:00"),
        (NANOS, "1772352000000000", "epoch-micros", "2026-03-01T08:00:00Z"),
        (NANOS, "20260301080000123", "%Y%m%d%H%M%S%f", "2026-03-01T08:00:00.123"),
        (LOCAL_MILLIS, "1772352000", "epoch-seconds", "2026-03-01T08:00:00"),
        (WITHOUT_UNIT, "1772352000000", "epoch-millis", "2026-03-01T08:00:00Z"),
        (TIME_MILLIS, "0830", "%H%M", "08:30:00"),
        (TIME_MILLIS, "130", "%H%M", "01:30:00"),
        (TIME_MILLIS, "235959", "%H%M%S", "23:59:59"),
        (TIME_MILLIS, "8.30", "%H.%M", "08:30:00"),
        (TIME_MILLIS, "0.354166667", "excel", "08:30:00"),
        (TIME_MICROS, "30600000", "epoch-millis", "08:30:00"),
    ] {
        for flags in ["", "--column t=text", "--column *=text"] {
            let error = load(time, value, flags).unwrap_err();
            let advice = format!("pass --column 't=date:{format}' if it means {expected}");
            assert!(error.starts_with("input line 2: ") && error.contains(&advice), "{value}: {error}");
        }
        let converted = load(time, value, &format!("--column t=date:{format}")).unwrap();
        assert_eq!(converted.values()[0]["t"], expected);
    }
}

#[test]
fn one_implausible_number_stops_the_load_unless_its_column_is_declared_as_a_number() {
    for (time, values, line) in [
        (DATE, "20513 20514 46082", 4),
        (DATE, "20513 00000000", 3),
        (DATE, "010326", 2),
        (DATE, "2025 2026", 2),
        (MILLIS, "1772352000000 1772352000001 1772352000", 4),
        (MILLIS, "1.77235E+12", 2),
        (TIME_MILLIS, "0 830 30600000", 3),
        (TIME_MILLIS, "30600000 30600001 86400000", 4),
    ] {
        for flags in ["", "--column *=number"] {
            let error = load(time, values, flags).unwrap_err();
            assert!(error.starts_with(&format!("input line {line}: ")), "{values}: {error}");
            assert!(error.contains("--column 't=number'"), "{values}: {error}");
        }
        load(time, values, "--column t=number").unwrap();
    }
}

#[test]
fn plausible_counts_stay_as_they_are() {
    for (time, values, is_doubted) in [
        (DATE, "20513 0 -9000 2932896 -719162", false),
        (DATE, "20513.0 20514.0 20517.0", false),
        (DATE, "20513 20514 31048", true),
        (MILLIS, "1772352000000 0 -631152000000 946684800000 253402300799999", false),
        (MILLIS, "946684800000 631152000000 86400000", true),
        (MICROS, "1772352000000000 253402300799999999", false),
        (NANOS, "1772352000123456789", false),
        (TIME_MILLIS, "30600000 0", false),
        (TIME_MILLIS, "30600000 86399999 830", true),
        (TIME_MICROS, "30600000000", false),
    ] {
        let output = load(time, values, "").unwrap();
        let expected: String = values.split(' ').map(|value| format!("{{t:{value}}}")).collect();
        assert_eq!(output.text().replace('\'', ""), expected);
        assert_eq!(output.warnings.contains("like the other values"), is_doubted, "{values}");
    }
}

#[test]
fn a_declared_format_converts_a_whole_column_or_rejects_it() {
    for (format, values, expected) in [
        ("excel", "46082 46082.5", Some("{'t':'2026-03-01T00:00:00'}{'t':'2026-03-01T12:00:00'}")),
        ("excel", "60", None),
        ("excel", "46,082", None),
        ("excel", "20260301", None),
        ("epoch-days", "-1 20513", Some("{'t':'1969-12-31'}{'t':'2026-03-01'}")),
        ("epoch-days", "20,513", None),
        ("epoch-seconds", "-1.5", Some("{'t':'1969-12-31T23:59:58.5Z'}")),
        ("epoch-seconds", "1772352000000", None),
        ("epoch-millis", "1.77235E+12", None),
        ("%s", "1772352000", Some("{'t':'2026-03-01T08:00:00Z'}")),
        ("%d%m%Y", "1122026", Some("{'t':'2026-12-01'}")),
        ("%Y%m%d", "2026111", None),
        ("%H%M", "0 5", Some("{'t':'00:00:00'}{'t':'00:05:00'}")),
        ("%H%M%S", "0830", None),
        ("%I:%M%p", "8:30PM", Some("{'t':'20:30:00'}")),
    ] {
        let output = load(MILLIS, values, &format!("--column t=date:{format}"));
        assert_eq!(output.ok().map(|output| output.text()).as_deref(), expected, "{format} {values}");
    }
}

#[test]
fn an_incomplete_format_is_rejected_without_a_value() {
    let error = "t=date:%m/%d-%H".parse::<crate::Declaration>().unwrap_err();
    assert!(error.contains("incomplete"), "{error}");
}

#[test]
fn a_key_is_checked_and_converted_if_its_schema_is_a_date() {
    let load = |flags: &str| {
        let options = Options { key_time: Some(DATE), ..options(&format!("--key-column day {flags}")) };
        Output::of(open_csv(file("day,n\n20260301,1\n"), &options, &AtomicU64::new(0)))
    };
    assert!(load("--skip-column day").unwrap_err().contains("--column 'day=date:%Y%m%d'"));
    assert!(load("--skip-column day --column day=date:excel").unwrap_err().contains("is not a date"));
    assert_eq!(load("--column day=date:%Y%m%d").unwrap().keys(), ["2026-03-01"]);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_number_is_rejected_by_the_check_or_becomes_a_record(
        time in select(&[DATE, TIME_MILLIS, MILLIS, NANOS, WITHOUT_UNIT][..]),
        value in "-?[0-9]{1,42}([.,][0-9]{1,42})?(E[+-][0-9]{1,3})?|-?[0-9]{1,19}",
        kind in select(&["text", "date:excel", "date:epoch-days", "date:epoch-nanos", "date:%H%M", "date:%s"][..]),
    ) {
        if let Ok(output) = load(time, &value, &format!("--column t={kind}")) {
            prop_assert!(output.values()[0]["t"].is_string());
        }
    }
}
