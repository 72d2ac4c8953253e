//! Runs the shell examples of the README and of `docs/guides/`. `page_runner.rs` describes the conventions.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use caudal_tests::repository::in_repository;

use crate::page_output;
use crate::page_runner::{Outcome, run};

const GETTING_STARTED: &str = "getting-started.md";

/// Starts the broker that a guide expects to be running, when the guide is tested on its own.
const OWN_BROKER: &str = "<!-- run: caudal serve & -->";

fn is_recording() -> bool {
    std::env::var_os("UPDATE").is_some_and(|update| update == "1")
}

/// Checks the output that the pages show, or records it with `UPDATE=1`. They have run as one script, in this order.
fn assert_output(pages: &[&Path], outcome: &Outcome) {
    let mut printed = outcome.printed.iter();

    for path in pages {
        let page = fs::read_to_string(path).unwrap();
        if is_recording() {
            let recorded = page_output::record(&page, &mut printed).unwrap();
            if recorded != page {
                fs::write(path, recorded).unwrap();
            }
        } else if let Err(error) = page_output::check(&page, &mut printed) {
            panic!("{}:\n{error}", path.display());
        }
    }
}

#[expect(clippy::print_stdout, reason = "authors read a page's output with --nocapture")]
fn assert_succeeds(page: &Path) {
    match run(&fs::read_to_string(page).unwrap()) {
        Ok(outcome) => {
            println!("{}:\n{}", page.display(), outcome.output);
            assert_output(&[page], &outcome);
        }
        Err(error) => panic!("{}:\n{error}", page.display()),
    }
}

/// The names of the Markdown files in a directory.
fn pages(directory: &Path) -> BTreeSet<String> {
    let names =
        fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".md")).collect()
}

/// The file of the guide that a test is named after.
fn file_name(test: &str) -> String {
    format!("{}.md", test.replace('_', "-"))
}

/// Defines one test for each guide, so that the guides run in parallel.
macro_rules! guides {
    ($($test:ident),* $(,)?) => {
        const TESTS: &[&str] = &[$(stringify!($test)),*];
        $(
            #[test]
            fn $test() {
                assert_succeeds(&in_repository("docs/guides").join(file_name(stringify!($test))));
            }
        )*
    };
}

guides! {
    backup,
    backup_storage,
    clients,
    coming_from_kafka,
    compaction,
    concepts,
    console,
    containers,
    csv,
    delayed_delivery,
    deployment,
    going_back_to_kafka,
    growing,
    grpc,
    http,
    keys,
    kinesis,
    lake,
    migration,
    monitoring,
    pipeline,
    pubsub,
    queues,
    rebalancing,
    retries,
    runbooks,
    schemas,
    security,
    services,
    sql,
    standby,
    stream_engines,
    testing,
    tiered_storage,
    topics,
    transactions,
    troubleshooting,
    upgrades,
    webhooks,
}

#[test]
fn every_guide_has_a_test() {
    let tested = TESTS.iter().map(|test| file_name(test)).chain([GETTING_STARTED.to_owned()]);
    assert_eq!(tested.collect::<BTreeSet<_>>(), pages(&in_repository("docs/guides")), "update `guides!`");
}

/// The README's examples, with the tested binary instead of Cargo.
fn readme() -> String {
    let readme = fs::read_to_string(in_repository("README.md")).unwrap();
    let readme = readme.replace("cargo run --bin caudal --", "caudal");
    readme.lines().filter(|line| !line.starts_with("cargo test")).collect::<Vec<_>>().join("\n")
}

fn guide(name: &str) -> String {
    fs::read_to_string(in_repository("docs/guides").join(name)).unwrap()
}

/// The guide continues the README: its broker keeps running, in the same directory.
#[test]
fn the_readme_and_getting_started_work_in_order_and_build_a_cluster_of_three() {
    let outcome =
        run(&[readme(), guide(GETTING_STARTED)].join("\n")).unwrap_or_else(|error| panic!("{error}"));
    let getting_started = in_repository("docs/guides").join(GETTING_STARTED);
    assert_output(&[&in_repository("README.md"), &getting_started], &outcome);

    let mut clusters: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for line in &outcome.ready {
        let field = |name: &str| line.split_whitespace().find(|field| field.starts_with(name)).unwrap();
        clusters.entry(field("cluster=")).or_default().insert(field("node="));
    }
    let mut sizes: Vec<_> = clusters.values().map(BTreeSet::len).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [1, 3], "{:?}", outcome.ready);
}

/// A reader keeps the README's broker and one shell. So no guide may take that broker's ports, reuse the name of another
/// guide's topic, or leave a variable, a key file or a working directory behind that breaks a later one.
#[test]
fn all_guides_work_in_the_order_of_the_index() {
    let index = fs::read_to_string(in_repository("docs/README.md")).unwrap();
    let names: Vec<_> =
        index.split("](guides/").skip(1).map(|link| link.split_once(')').unwrap().0).collect();
    let listed: BTreeSet<_> = names.iter().map(ToString::to_string).collect();
    assert_eq!(listed, pages(&in_repository("docs/guides")), "update docs/README.md");

    let mut manual = readme();
    for name in names {
        manual += &format!("\n<!-- run: echo '=== {name}' -->\n");
        manual += &guide(name).replace(OWN_BROKER, "");
        // Only the README's broker has this record.
        manual += "\n<!-- run: caudal consume greetings -e | grep 'hello, river' -->";
    }
    let outcome = run(&manual).unwrap_or_else(|error| panic!("{error}"));

    // The test of each guide records its output.
    if !is_recording()
        && let Err(error) = page_output::check(&manual, &mut outcome.printed.iter())
    {
        panic!("{error}");
    }
}
