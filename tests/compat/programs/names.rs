//! The names that scripts and files use: the fields of the commands' JSON, and the broker's settings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use caudal_broker::config::{Config, reference};
use caudal_tests::repository::in_repository;
use syn::punctuated::Punctuated;
use syn::{Attribute, Item, Token};

use super::{ADVICE, freeze, frozen, is_recording};

/// The source of the commands: a folder for each verb.
const COMMANDS: &str = "cli/src";
/// The verbs whose JSON is partly defined in files that they share with the console.
const SHARED: [(&str, &str); 2] =
    [("cluster", "libs/display/src/health.rs"), ("consume", "libs/display/src/record.rs")];

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.file_stem().is_some_and(|name| name != "tests") {
            found.push(path);
        }
    }
}

/// The fields of each JSON object that a command prints, a line each. Fields of Rust are its names: another name breaks scripts,
/// also where no command of `said.txt` prints that object.
fn json() -> BTreeSet<String> {
    let folder = in_repository(COMMANDS);
    let mut files = Vec::new();
    sources(&folder, &mut files);
    let own = files.iter().map(|path| {
        let inside = path.strip_prefix(&folder).unwrap().components().collect::<Vec<_>>();
        (if inside.len() > 1 { inside[0].as_os_str().to_str().unwrap() } else { "all" }, path.clone())
    });
    let mut lines = BTreeSet::new();
    for (verb, path) in own.chain(SHARED.map(|(verb, path)| (verb, in_repository(path)))) {
        for item in syn::parse_file(&fs::read_to_string(&path).unwrap()).unwrap().items {
            let Item::Struct(item) = item else { continue };
            if traits(&item.attrs).contains(&"Serialize".to_owned()) {
                let names =
                    item.fields.iter().filter_map(|field| field.ident.as_ref()).map(ToString::to_string);
                lines.insert(format!("{verb} {{ {} }}", sorted(names)));
            }
        }
    }
    lines
}

/// Objects of a release that no object of the same verb has all fields of any more.
fn missing_objects<'a>(kept: &'a [String], now: &BTreeSet<String>) -> Vec<&'a str> {
    let has = |line: &str, kept: &str| {
        let fields: BTreeSet<&str> = line.split([' ', ',']).collect();
        line.split(' ').next() == kept.split(' ').next()
            && kept.split([' ', ',']).all(|field| fields.contains(field))
    };
    kept.iter().map(String::as_str).filter(|kept| !now.iter().any(|line| has(line, kept))).collect()
}

/// The traits that a type derives.
fn traits(attributes: &[Attribute]) -> Vec<String> {
    let derives = attributes.iter().filter(|one| one.path().is_ident("derive"));
    let derived = |attribute: &Attribute| {
        attribute.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated).unwrap()
    };
    derives.flat_map(derived).map(|path| last(&path)).collect()
}

fn last(path: &syn::Path) -> String {
    path.segments.last().map(|segment| segment.ident.to_string()).unwrap_or_default()
}

fn sorted(names: impl Iterator<Item = String>) -> String {
    names.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(", ")
}

#[test]
fn every_field_of_the_json_stays() {
    if is_recording() {
        freeze("json.txt", json());
    }
    let kept = frozen("json.txt");
    let missing = missing_objects(&kept, &json());
    assert!(missing.is_empty(), "scripts miss fields of:\n  {}\n{ADVICE}", missing.join("\n  "));
}

#[test]
fn a_field_of_the_json_with_another_name_is_told() {
    let kept = ["topic { name, partitions }", "group { name }"].map(str::to_owned);
    let missing =
        |now: &[&str]| missing_objects(&kept, &now.iter().map(|line| (*line).to_owned()).collect()).len();
    assert_eq!(missing(&["topic { bytes, name, partitions }", "group { name }"]), 0);
    assert_eq!(missing(&["topic { count, name }", "group { name }", "log { name, partitions }"]), 1);
}

#[test]
fn every_key_of_the_configuration_stays() {
    if is_recording() {
        // With the keys that have no default: they stand there as comments.
        let is_key = |text: &str| text.chars().all(|c| c.is_ascii_lowercase() || c == '_');
        let set = |line: &str| match line.strip_prefix("# ") {
            // The example's address is not in the default of `kafka.listen`.
            Some(rest) if rest.starts_with("sasl_plaintext = ") => {
                r#"sasl_plaintext = "127.0.0.1:9092""#.to_owned()
            }
            Some(rest) if rest.starts_with("[webhook.") => rest.to_owned(),
            Some(rest) if rest.split_once(" = ").is_some_and(|(key, _)| is_key(key)) => rest.to_owned(),
            _ => line.to_owned(),
        };
        freeze("broker.toml", reference().lines().map(set));
    }
    if let Err(error) = Config::parse(Some(&frozen("broker.toml").join("\n")), &[]) {
        panic!("a broker does not start with the release's settings: {error}\n{ADVICE}");
    }
}
