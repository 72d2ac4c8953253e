//! Finds the marks in the broker's source code: a running program only knows those that it has reached.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

pub(super) fn declared() -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../../broker")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            for entry in fs::read_dir(&path).expect("a source directory") {
                paths.push(entry.expect("a directory entry").path());
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(&path).expect("a source file");
            names.extend(names_in(&source).map(str::to_owned));
        }
    }
    names
}

fn names_in(source: &str) -> impl Iterator<Item = &str> {
    source.split("mark!(").skip(1).filter_map(|rest| rest.trim_start().strip_prefix('"')?.split('"').next())
}

#[test]
fn marks_are_found_even_on_a_line_of_their_own() {
    let source = "mark!(\"one\"); warn!(\"other\"); base::mark!(\n    \"two\"\n);";
    assert_eq!(names_in(source).collect::<Vec<_>>(), ["one", "two"]);
}
