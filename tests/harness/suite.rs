//! The switch between the short form of a test, which `cargo test` runs, and its full form, which `.ci/long` runs.

/// `full` if the variable `CAUDAL_LONG` is `1`, otherwise `short`.
pub fn size<T>(short: T, full: T) -> T {
    if std::env::var_os("CAUDAL_LONG").is_some_and(|value| value == "1") { full } else { short }
}

/// The number in an environment variable, if it is set.
pub fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}")))
}
