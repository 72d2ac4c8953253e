//! Formats numbers, times and lists for people.

pub(super) use caudal_display::counted::number;
pub(super) use caudal_display::duration::rough_duration as time;

/// Names that a list contains; further ones are only counted.
const NAMED_MAX: usize = 3;

/// A count with its noun: `1 record`, `2 records`.
pub(super) fn count(value: i64, thing: &str) -> String {
    format!("{} {thing}{}", number(value), if value == 1 { "" } else { "s" })
}

/// The first few names, and how many more there are.
pub(super) fn list(names: &[String]) -> String {
    let (first, rest) = names.split_at(names.len().min(NAMED_MAX));
    match rest.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rough_and_short() {
        let cases = [
            (0, "0.0 s"),
            (850, "0.8 s"),
            (9_999, "9.9 s"),
            (40_400, "40 s"),
            (170_000, "3 min"),
            (7_199_000, "120 min"),
            (7_200_000, "2 h"),
            (600_000_000, "7 days"),
        ];
        for (ms, expected) in cases {
            assert_eq!(time(ms), expected, "{ms}");
        }
    }

    #[test]
    fn numbers_are_readable() {
        let cases = [(0, "0"), (999, "999"), (1000, "1,000"), (-12_345, "-12,345"), (1_234_567, "1,234,567")];
        for (value, expected) in cases {
            assert_eq!(number(value), expected);
        }
        assert_eq!((count(1, "record"), count(0, "record")), ("1 record".to_owned(), "0 records".to_owned()));
    }

    #[test]
    fn long_lists_are_cut() {
        let names: Vec<String> = ["a", "b", "c", "d", "e"].map(str::to_owned).to_vec();
        assert_eq!((list(&names[..2]), list(&names)), ("a, b".to_owned(), "a, b, c and 2 more".to_owned()));
    }
}
