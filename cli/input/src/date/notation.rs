//! Translates the date formats of Java, .NET, SQL and spreadsheets, so that an error can show the right one.

/// A format such as `dd.MM.yyyy` with the directives of `strptime` and `strftime`; `None` if it is not such a format.
pub fn with_directives(format: &str) -> Option<String> {
    let letters: Vec<char> = format.replace("HH24", "HH").replace("MI", "mm").chars().collect();
    let mut translated = String::new();
    let mut is_quoted = false;
    let mut previous = "";

    for run in letters.chunk_by(|left, right| left == right) {
        if matches!(run[0], '\'' | '"') {
            is_quoted = !is_quoted;
        } else if is_quoted || run == ['T'] || !run[0].is_alphabetic() {
            translated.extend(run);
        } else {
            previous = directive(run, previous, format.contains('a'))?;
            translated.push_str(previous);
        }
    }
    (!previous.is_empty()).then_some(translated)
}

/// The notations disagree on the case of letters, so the previous directive tells minutes from months.
fn directive(run: &[char], previous: &str, has_meridiem: bool) -> Option<&'static str> {
    Some(match (run[0].to_ascii_lowercase(), run.len()) {
        ('y', 2) => "%y",
        ('y' | 'u', 4) => "%Y",
        ('m', 1 | 2) if matches!(previous, "%H" | "%I") => "%M",
        ('m', 1 | 2) => "%m",
        ('m', 3) => "%b",
        ('m', 4) => "%B",
        ('d', 1 | 2) => "%d",
        ('d' | 'e', 3) => "%a",
        ('d' | 'e', 4) => "%A",
        ('h', 1 | 2) if has_meridiem => "%I",
        ('h', 1 | 2) => "%H",
        ('s' | 'f', _) if previous == "%S" => "%f",
        ('s', 1 | 2) => "%S",
        ('a', 1) => "%p",
        ('x' | 'z', 1..=3) => "%z",
        _ => return None,
    })
}
