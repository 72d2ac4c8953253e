//! The manual describes the current product: only a short page on upgrades names releases before 0.8.0.

use crate::source::Source;

const UPGRADES: &str = "docs/guides/upgrades.md";
const MAX_UPGRADES_WORDS: usize = 1_000;

/// Every line of the manual that names an old release, and the page on upgrades if it is too long.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();

    for source in sources.iter().filter(|source| is_manual(&source.path)) {
        if source.path == UPGRADES {
            let words = source.text.split_whitespace().count();
            if words > MAX_UPGRADES_WORDS {
                found.push(format!("{UPGRADES}: {words} words, but the limit is {MAX_UPGRADES_WORDS}"));
            }
            continue;
        }

        for (at, line) in source.text.lines().enumerate() {
            if let Some(release) = old_release(line) {
                found.push(format!("{}:{}: {release} belongs in the changelog", source.path, at + 1));
            }
        }
    }

    found
}

fn is_manual(path: &str) -> bool {
    let starts = ["README.md", "docs/README.md", "docs/guides/", "docs/reference/"];
    path.ends_with(".md") && starts.iter().any(|start| path.starts_with(start))
}

/// The first of the releases 0.1.0 to 0.7.0 in a line. Numbers are compared whole, so an address such as 10.1.0.7 is none.
fn old_release(line: &str) -> Option<&str> {
    let releases = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"];
    let numbers = line.split(|c: char| !c.is_ascii_digit() && c != '.');
    numbers.map(|number| number.trim_matches('.')).find(|number| releases.contains(number))
}

#[test]
fn old_releases_are_found_only_in_the_manual() {
    let text = "Since 0.7.0.\nUnlike v0.1.0, it is fast.\nRelease 0.8.0 or 0.10.0 at 10.1.0.7 takes 0.5 s.";
    let count = |path| breaches(&[Source::new(path, text)]).len();
    assert_eq!(["README.md", "docs/guides/a.md", "docs/reference/a.md"].map(count), [2, 2, 2]);
    assert_eq!([UPGRADES, "CHANGELOG.md", "docs/internals/a.md"].map(count), [0, 0, 0]);
}

#[test]
fn the_page_on_upgrades_has_a_limit() {
    let count = |words: usize| breaches(&[Source::new(UPGRADES, &"word ".repeat(words))]).len();
    assert_eq!([1_000, 1_001].map(count), [0, 1]);
}
