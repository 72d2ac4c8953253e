//! The Upgrades guide lists the settings to remove before a rollback. This compares that list with each release's `broker.toml`.

use std::collections::BTreeSet;

use caudal_broker::config::reference;

use crate::releases::{self, Release};

const GUIDE: &str = include_str!("../../docs/guides/upgrades.md");
const RELEASES: &str = include_str!("../../docs/internals/releases.md");

/// The table rows that begin with a version: its numbers, and the rest of the row.
fn rows(page: &str) -> impl Iterator<Item = (Vec<u32>, &str)> {
    page.lines().filter_map(|line| {
        let (version, rest) = line.strip_prefix("| ")?.split_once(" | ")?;
        let numbers: Option<Vec<u32>> = version.split('.').map(|number| number.parse().ok()).collect();
        Some((numbers?, rest))
    })
}

fn version_of(release: &Release) -> Vec<u32> {
    let row = rows(RELEASES).find(|(_, rest)| rest.contains(&release.commit));
    row.unwrap_or_else(|| panic!("add {} to the table in docs/internals/releases.md", release.commit)).0
}

/// The settings and sections that the guide lists for the releases after `version`.
fn listed_after<'a>(guide: &'a str, version: &[u32]) -> Vec<&'a str> {
    let (_, rest) = guide.split_once("# Settings by release\n").expect("the heading of the rollback list");
    let section = rest.split("\n#").next().unwrap_or(rest);
    let later = rows(section).filter(|(added, _)| added.as_slice() > version);
    later.flat_map(|(_, names)| names.split('`').skip(1).step_by(2)).collect()
}

fn section_name(text: &str) -> Option<&str> {
    text.strip_prefix('[')?.strip_suffix(']')
}

/// The full names of a file's settings, including those that are commented out.
fn settings(file: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut prefix = String::new();
    for line in file.lines().map(|line| line.trim_start_matches("# ")) {
        if let Some(section) = section_name(line) {
            prefix = format!("{section}.");
        } else if let Some((name, _)) = line.split_once(" = ")
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "._".contains(c))
        {
            names.insert(format!("{prefix}{name}"));
        }
    }
    names
}

/// Whether an entry of the list is this setting or its section, such as `[tls]` or `[webhook.NAME]`.
fn covers(entry: &str, setting: &str) -> bool {
    match section_name(entry) {
        Some(section) => setting.starts_with(&format!("{}.", section.trim_end_matches(".NAME"))),
        None => entry == setting,
    }
}

/// The settings of the current file that are unknown to a release but not listed, or listed although it knows them.
fn mistakes(listed: &[&str], released_file: &str, current_file: &str) -> Vec<String> {
    let known = settings(released_file);
    let mut found = Vec::new();
    for setting in settings(current_file) {
        let is_listed = listed.iter().any(|entry| covers(entry, &setting));
        match (known.contains(&setting), is_listed) {
            (false, false) => found.push(format!("{setting} is missing")),
            (true, true) => found.push(format!("{setting} is not new")),
            _ => {}
        }
    }
    found
}

#[test]
fn the_rollback_list_has_every_setting_that_a_release_does_not_know() {
    let current_file = reference();
    assert!(settings(&current_file).contains("data.dir"), "cannot parse the reference file");
    for release in releases::all() {
        let listed = listed_after(GUIDE, &version_of(&release));
        let found = mistakes(&listed, &release.lines("broker.toml").join("\n"), &current_file);
        assert!(
            found.is_empty(),
            "\"Settings by release\" in docs/guides/upgrades.md is wrong for a rollback to {}: {found:#?}",
            release.commit
        );
    }
}

#[test]
fn a_missing_or_misplaced_setting_is_reported() {
    let released = "shards = 0\n[tls]\nkey = 1\n";
    let current = format!("{released}# rules = 1\n# Not a = setting\n# [webhook.shop]\n# topic = 1\n");
    let check = |table: &str| {
        let guide = format!("# Settings by release\n{table}\n# Other\n| 1.0.0 | `shards` |\n");
        mistakes(&listed_after(&guide, &[0, 9, 0]), released, &current)
    };
    assert!(check("| 0.10.0 | `tls.rules`, `[webhook.NAME]` |").is_empty());
    assert_eq!(check("| 0.10.0 | `tls.rules`, `[web]` |"), ["webhook.shop.topic is missing"]);
    assert_eq!(check("| 0.10.0 | `[webhook.NAME]` |\n| 0.9.0 | `tls.rules` |"), ["tls.rules is missing"]);
    assert_eq!(check("| 0.10.0 | `[tls]`, `[webhook.NAME]` |"), ["tls.key is not new"]);
}
