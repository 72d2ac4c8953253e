//! Tests of real processes use the shared fixture and its waits: see `docs/internals/testing.md`.

use crate::source::Source;

const CHECKED: [&str; 5] = ["cli/tests/", "tests/compat/", "tests/e2e/", "tests/support/", "tests/system/"];

/// What a test must not contain, and what to use instead.
const BANNED: [(&str, &str); 3] = [
    ("sleep(", "use `wait::until`; `wait::pause` paces a load or chooses the moment of a fault"),
    ("Command::new(", "it inherits the contributor's environment; use `Cli` or `environment::command`"),
    ("#[tokio::test]", "a blocking call would starve its connections; add `(flavor = \"multi_thread\")`"),
];

/// Every use of these.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let is_checked = |path: &str| CHECKED.iter().any(|start| path.starts_with(start));
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| is_checked(&source.path)) {
        for (at, line) in source.code.lines().enumerate() {
            for (code, advice) in BANNED.iter().filter(|(code, _)| line.contains(code)) {
                found.push(format!("{}:{}: `{code}`: {advice}", source.path, at + 1));
            }
        }
    }
    found
}

#[test]
fn only_the_tests_of_real_processes_are_checked() {
    let code = "tokio::time::sleep(moment).await; // sleep(\n#[tokio::test]\nCommand::new(binary())";
    let count = |path| breaches(&[Source::new(path, code)]).len();
    assert_eq!(["tests/system/a.rs", "client/src/a.rs"].map(count), [3, 0]);
}
