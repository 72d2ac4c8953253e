//! Runs the shell examples of the README and of `docs/guides/`. `page_runner.rs` describes the conventions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use caudal_tests::repository::in_repository;

use crate::page_runner::run;

const GETTING_STARTED: &str = "getting-started.md";

/// `CAUDAL_GUIDES` names another directory, or a single page.
#[test]
#[expect(clippy::print_stdout, reason = "authors read a page's output with --nocapture")]
fn the_shell_examples_of_every_guide_succeed() {
    let path = std::env::var_os("CAUDAL_GUIDES").map_or_else(|| in_repository("docs/guides"), PathBuf::from);
    let mut pages = vec![path.clone()];
    if path.is_dir() {
        pages = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()).collect();
        // The next test runs this one.
        pages
            .retain(|page| page.extension().is_some_and(|it| it == "md") && !page.ends_with(GETTING_STARTED));
    }
    assert!(!pages.is_empty());
    let mut failures = Vec::new();
    for page in pages {
        match run(&fs::read_to_string(&page).unwrap()) {
            Ok(outcome) => println!("{}:\n{}", page.display(), outcome.output),
            Err(error) => failures.push(format!("{}:\n{error}", page.display())),
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// The guide continues the README: its broker keeps running, in the same directory.
#[test]
fn the_readme_and_getting_started_work_in_order_and_build_a_cluster_of_three() {
    let readme = fs::read_to_string(in_repository("README.md")).unwrap();
    let readme = readme.replace("cargo run --bin caudal --", "caudal");
    let readme: Vec<_> = readme.lines().filter(|line| !line.starts_with("cargo test")).collect();
    let guide = fs::read_to_string(in_repository("docs/guides").join(GETTING_STARTED)).unwrap();
    let checks = r#"```sh
until grep -q 'from partition' "$RUNNER/log"; do sleep 0.05; done
caudal topic describe greetings # fails: it is a new cluster
test -d caudal-data
test ! -e caudal-data/1 # no data directory is inside another
```"#;
    let outcome =
        run(&[&readme.join("\n"), &guide, checks].join("\n")).unwrap_or_else(|error| panic!("{error}"));
    let mut clusters: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for line in &outcome.ready {
        let field = |name: &str| line.split_whitespace().find(|field| field.starts_with(name)).unwrap();
        clusters.entry(field("cluster=")).or_default().insert(field("node="));
    }
    let mut sizes: Vec<_> = clusters.values().map(BTreeSet::len).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [1, 3], "{:?}", outcome.ready);
}
