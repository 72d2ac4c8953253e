//! The top-level modules of `broker/runtime` are layers, so they have no cycle. Cargo checks that only between crates.

use crate::source::Source;

const ROOT: &str = "broker/runtime/src/";

/// From the bottom: each may use those before it.
const LAYERS: &[&str] = &[
    "limits",
    "clock",
    "lifecycle",
    "host",
    "pacing",
    "meters",
    "views",
    "mail",
    "net",
    "remote",
    "disk",
    "health",
    "event_loop",
];

/// Every file outside the layers, and every path that leads to a higher layer or to an item of the crate's root.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources {
        let path = source.path.strip_prefix(ROOT).and_then(|path| path.strip_suffix(".rs"));
        let Some(path) = path.filter(|path| *path != "lib") else { continue };
        let module: Vec<&str> = path.trim_end_matches("/mod").split('/').collect();
        let Some(own) = LAYERS.iter().position(|layer| *layer == module[0]) else {
            found.push(format!("{}: move it into one of {}", source.path, LAYERS.join(", ")));
            continue;
        };
        for name in root_names(&source.code, module.len()) {
            if !LAYERS[..=own].contains(&name) {
                found.push(format!("{}: `{}` must not use `{name}`", source.path, module[0]));
            }
        }
    }
    found
}

/// The names in the crate's root that a file uses. `depth` is 1 for a top-level module.
pub(crate) fn root_names(code: &str, depth: usize) -> Vec<&str> {
    let tokens = tokens(code);
    let mut names = Vec::new();
    // For each open brace, whether it begins an inline module.
    let mut braces = Vec::new();
    for at in 0..tokens.len() {
        match &tokens[at..] {
            ["{", ..] => braces.push(matches!(tokens[..at], [.., "mod", _])),
            ["}", ..] => drop(braces.pop()),
            ["crate", ":", ":", rest @ ..] => names.extend(first_segments(rest)),
            path @ ["super", ..] => {
                let inline_modules = braces.iter().filter(|is_module| **is_module).count();
                let to_root = ["super", ":", ":"].repeat(depth + inline_modules);
                names.extend(path.strip_prefix(&to_root[..]).into_iter().flat_map(first_segments));
            }
            _ => {}
        }
    }
    names
}

/// The first segment of a path, or of each path in a group such as `{a::B, c}`.
fn first_segments<'a>(tokens: &[&'a str]) -> Vec<&'a str> {
    let mut segments = Vec::new();
    let mut open_braces = 0;
    let mut previous = "";
    for &token in tokens {
        match (token, open_braces) {
            ("{", _) => open_braces += 1,
            (_, 0) => return vec![token],
            ("}", 1) => break,
            ("}", _) => open_braces -= 1,
            (_, 1) if matches!(previous, "{" | ",") => segments.push(token),
            _ => {}
        }
        previous = token;
    }
    segments
}

/// Words, and single characters of punctuation.
pub(crate) fn tokens(code: &str) -> Vec<&str> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    code.split_inclusive(is_separator)
        .flat_map(|piece| <[&str; 2]>::from(piece.split_at(piece.trim_end_matches(is_separator).len())))
        .filter(|token| !token.trim().is_empty())
        .collect()
}

#[test]
fn only_paths_to_higher_layers_are_reported() {
    for (file, code, expected) in [
        ("views.rs", "use crate::disk::cleaner::Cleaner;", 1),
        ("views.rs", "fn f() { super::net::listen(); }", 1),
        ("views/mod.rs", "use super::net;", 1),
        ("views/a.rs", "use super::super::health;", 1),
        ("views/a.rs", "use crate::{\nclock::{A, B},\ndisk::{C, D},\nnet,\n};", 2),
        ("views/a.rs", "use crate::*; use crate::Reexported;", 2),
        ("views.rs", "mod tests { use super::super::net; } use super::disk;", 2),
        ("new_module.rs", "", 1),
        ("views.rs", "pub(crate) use crate::{clock, views::A}; // crate::net", 0),
        ("views.rs", "mod tests { use super::*; } pub(super) fn f() {}", 0),
        ("views/a.rs", "use super::disk; use std::net;", 0),
        ("lib.rs", "pub mod net;", 0),
    ] {
        let found = breaches(&[Source::new(&format!("{ROOT}{file}"), code)]);
        assert_eq!(found.len(), expected, "{code}: {found:?}");
    }
}
