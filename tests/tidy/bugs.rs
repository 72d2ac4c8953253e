//! The planted bugs of `tests/mutants/`: each must fit the code, or the long run that plants them ends before it begins; and the
//! test must be there that finds it.
//! Whether all that they name exists only a compiler knows; variables with another name are found here.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::docs::is_test;
use crate::source::Source;

/// The list of the planted bugs.
const BUGS: &str = "tests/mutants/bugs.json";

/// Bugs whose change stands nowhere in their file, or in more than one place.
pub(crate) fn that_fit_no_more(tree: &[Source]) -> Vec<String> {
    let text_of =
        |path: &str| tree.iter().find(|source| source.path == path).map(|source| source.text.as_str());
    let list: Value = serde_json::from_str(text_of(BUGS).expect("a list of bugs")).expect("JSON");
    let mut breaches = Vec::new();
    for bug in list.as_array().expect("a list") {
        let word = |of: &Value, field: &str| of[field].as_str().unwrap_or_default().to_owned();
        let (name, file) = (word(bug, "bug"), word(bug, "file"));
        let named = word(bug, "test");
        let (path, test) = named.split_once("::").unwrap_or_default();
        if !tree.iter().any(|source| source.path == path && is_test(source, test)) {
            breaches.push(format!("{BUGS}: {name:?} needs a \"test\" that exists, not {named:?}"));
        }
        for change in [Some(bug), bug.get("also")].into_iter().flatten() {
            let text = text_of(&file).unwrap_or_default();
            let (from, to) = (word(change, "from"), word(change, "to"));
            let found = text.matches(&from).count();
            if found != 1 {
                breaches.push(format!("{BUGS}: {name:?} fits {found} places of {file}, not one"));
            }
            for variable in unknown_variables(text, &to) {
                breaches.push(format!("{BUGS}: {name:?} uses `{variable}`, which {file} does not have"));
            }
        }
    }
    breaches
}

fn is_word(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Words of the language that a change may begin to use.
const KEYWORDS: [&str; 8] = ["else", "false", "for", "if", "let", "match", "return", "true"];

/// Variables of a change that are neither in the file nor made by the change.
fn unknown_variables<'a>(text: &str, change: &'a str) -> Vec<&'a str> {
    let known: BTreeSet<&str> = text.split(|c| !is_word(c)).chain(KEYWORDS).collect();
    let mut unknown = Vec::new();
    let mut rest = change;
    while let Some(begin) = rest.find(is_word) {
        let before = rest[..begin].chars().next_back();
        let word = rest[begin..].split(|c| !is_word(c)).next().unwrap_or_default();
        rest = &rest[begin + word.len()..];
        // A field, a method, a path, a type and a number are none.
        let is_variable = word.starts_with(|c: char| c.is_ascii_lowercase())
            && !matches!(before, Some('.' | ':'))
            && !rest.starts_with([':', '(', '!']);
        let is_made = change.contains(&format!("let {word}")) || change.contains(&format!("|{word}"));
        if is_variable && !is_made && !known.contains(word) {
            unknown.push(word);
        }
    }
    unknown
}

#[test]
fn a_variable_with_another_name_is_found() {
    let text = "fn f(appended: u64) { live.waiters.await_write(ticket, appended) }";
    assert_eq!(unknown_variables(text, "live.written(ticket, place.index, 7)"), ["place"]);
    assert_eq!(unknown_variables(text, "let place = Kind::of(appended); |one| g(one, place)"), [""; 0]);
}
