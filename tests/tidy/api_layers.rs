//! The top-level modules of `broker/api` are layers, so they have no cycle.
//!
//! Most of them add methods to `RequestContext`, and a call of a method needs no import. So besides paths, this checks calls
//! and fields. It knows no types: it recognizes a method by its name, or by its receiver if other functions have that name too.

use std::collections::{BTreeMap, BTreeSet};

use crate::runtime_layers::{root_names, tokens};
use crate::source::Source;

const ROOT: &str = "broker/api/src/";

/// From the bottom: each may use those before it.
const LAYERS: &[&str] = &[
    "errors",
    "limits",
    "context",
    "budget",
    "access",
    "shards",
    "remote",
    "topics",
    "cluster",
    "schemas",
    "redirect",
    "records",
    "schema_log",
    "relay",
    "webhooks",
    "transactions",
    "reads",
    "statistics",
    "groups",
    "extension",
    "admin",
    "listener",
    "services",
    "server",
];

/// Holds the state of all layers, so it may name their types. It may not call the methods that they add to it.
const HOLDER: &str = "context";

/// The code that depends on `api`. Its functions cannot be meant by a call in `api`.
const DEPENDANTS: &[&str] = &[
    "broker/api/consume/",
    "broker/api/queues/",
    "broker/console/",
    "broker/listeners/",
    "broker/monitoring/",
    "broker/src/",
];

/// The names of variables and fields that are a `RequestContext`, and of the methods that return one.
const HANDLES: &[&str] = &["context", "broker", "as_broker", "as_stored_caller", "needing"];

/// A file of a layer.
struct File<'a> {
    source: &'a Source,
    /// The position in [`LAYERS`].
    layer: usize,
    /// 1 for a top-level module.
    depth: usize,
}

/// What can be used without an import, with the layer that it belongs to.
struct Members<'a> {
    /// The methods that a layer adds to a type of another layer.
    methods: BTreeMap<&'a str, usize>,
    /// The fields of `RequestContext`. Each belongs to the layer of its type.
    fields: BTreeMap<&'a str, usize>,
    /// The names that several functions have.
    ambiguous: BTreeSet<&'a str>,
}

/// Every file outside the layers, and every path, call and field that leads to a higher layer.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    let mut files = Vec::new();
    for source in sources {
        let path = source.path.strip_prefix(ROOT).and_then(|path| path.strip_suffix(".rs"));
        let Some(path) = path.filter(|path| *path != "lib") else { continue };
        let module: Vec<&str> = path.trim_end_matches("/mod").split('/').collect();
        match layer_of(module[0]) {
            Some(layer) => files.push(File { source, layer, depth: module.len() }),
            None => found.push(format!("{}: move it into one of {}", source.path, LAYERS.join(", "))),
        }
    }

    let members = Members::find(sources, &files);
    for file in &files {
        let mut uses = upward_paths(file);
        uses.extend(members.upward_uses(file));
        for used in uses {
            found.push(format!("{}: `{}` must not use {used}", file.source.path, LAYERS[file.layer]));
        }
    }
    found
}

fn layer_of(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| *layer == name)
}

fn upward_paths(file: &File<'_>) -> Vec<String> {
    if LAYERS[file.layer] == HOLDER {
        return Vec::new();
    }

    // The unit tests of every layer get their handle from this function.
    let code = file.source.code.replace("crate::server::detached", "");
    let mut found = Vec::new();
    for name in root_names(&code, file.depth) {
        let layer = layer_of(if matches!(name, "RequestContext" | "Boxed") { HOLDER } else { name });
        if layer.is_none_or(|layer| layer > file.layer) {
            found.push(format!("`{name}`"));
        }
    }
    found
}

impl<'a> Members<'a> {
    fn find(sources: &'a [Source], files: &[File<'a>]) -> Members<'a> {
        let mut types = BTreeMap::<&str, BTreeSet<usize>>::new();
        for file in files {
            for name in ["struct ", "enum "].iter().flat_map(|keyword| declared(&file.source.code, keyword)) {
                types.entry(name).or_default().insert(file.layer);
            }
        }

        let mut methods = BTreeMap::new();
        let mut fields = BTreeMap::new();
        for file in files {
            for item in items(&file.source.code) {
                let public_lines = item.lines().filter(|line| is_visible_outside(line, file));
                let type_layers = implemented_type(item).and_then(|name| types.get(name));
                if type_layers.is_some_and(|layers| !layers.contains(&file.layer)) {
                    for name in public_lines.flat_map(|line| declared(line, "fn ")) {
                        methods.insert(name, file.layer);
                    }
                } else if item.contains("struct RequestContext {") || item.contains("pub struct Shared {") {
                    fields.extend(public_lines.filter_map(|line| field(line, &types)));
                }
            }
        }
        Members { methods, fields, ambiguous: ambiguous_functions(sources) }
    }

    fn upward_uses(&self, file: &File<'_>) -> Vec<String> {
        let mut found = Vec::new();
        for item in items(&file.source.code) {
            let is_self_handle = implemented_type(item) == Some("RequestContext");
            let tokens = tokens(item);
            for (at, name) in tokens.iter().enumerate() {
                let is_call = matches!(tokens[at + 1..], ["(", ..] | [":", ":", ..]);
                let is_checked_field = !is_call && LAYERS[file.layer] != HOLDER;
                let layer = match &tokens[..at] {
                    [.., "RequestContext", ":", ":"] => self.methods.get(name).copied(),
                    [.., "Self", ":", ":"] if is_self_handle => self.methods.get(name).copied(),
                    [.., "areas", "."] => layer_of(name),
                    [receiver @ .., "."] if is_call => {
                        let is_meant = !self.ambiguous.contains(name) || is_handle(receiver, is_self_handle);
                        self.methods.get(name).copied().filter(|_| is_meant)
                    }
                    [receiver @ .., "."] if is_checked_field && is_handle(receiver, is_self_handle) => {
                        self.fields.get(name).copied()
                    }
                    _ => None,
                };
                if let Some(layer) = layer.filter(|layer| *layer > file.layer) {
                    found.push(format!("`{name}` of `{}`", LAYERS[layer]));
                }
            }
        }
        found
    }
}

/// Splits formatted code after each top-level closing brace, so that a part has at most one top-level `impl` block.
fn items(code: &str) -> impl Iterator<Item = &str> {
    code.split("\n}")
}

/// Whether a line declares a method or a field that other layers can use.
fn is_visible_outside(line: &str, file: &File<'_>) -> bool {
    let Some(rest) = line.strip_prefix("    pub") else { return false };
    rest.starts_with(' ') || rest.starts_with("(crate)") || (file.depth == 1 && rest.starts_with("(super)"))
}

/// The type that `self` has in an item; `None` for a generic one.
fn implemented_type(item: &str) -> Option<&str> {
    let header = item.lines().find_map(|line| line.strip_prefix("impl "))?;
    Some(first_word(header.split_once(" for ").map_or(header, |(_, implementor)| implementor)))
}

/// The names that follow a keyword.
fn declared<'a>(code: &'a str, keyword: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(keyword).skip(1).map(first_word)
}

fn first_word(code: &str) -> &str {
    code.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// The name of a field, and the layer of its type; `None` if another crate defines that.
fn field<'a>(line: &'a str, types: &BTreeMap<&str, BTreeSet<usize>>) -> Option<(&'a str, usize)> {
    let (declaration, field_type) = line.split_once(':')?;
    let layers = tokens(field_type).into_iter().find_map(|name| types.get(name))?;
    Some((declaration.rsplit(' ').next()?, *layers.first()?))
}

fn ambiguous_functions(sources: &[Source]) -> BTreeSet<&str> {
    let mut seen = BTreeSet::new();
    let mut ambiguous = BTreeSet::new();
    for source in sources {
        if !source.path.starts_with("broker/") || DEPENDANTS.iter().any(|it| source.path.starts_with(it)) {
            continue;
        }
        for name in declared(&source.code, "fn ") {
            if !seen.insert(name) {
                ambiguous.insert(name);
            }
        }
    }
    ambiguous
}

/// Whether the expression at the end of `tokens` is a `RequestContext`.
fn is_handle(tokens: &[&str], is_self_handle: bool) -> bool {
    match tokens {
        [.., "self"] => is_self_handle,
        [value @ .., "?"] | [value @ .., ".", "clone", "(", ")"] => is_handle(value, is_self_handle),
        [.., ")"] => called_function(tokens).is_some_and(|name| HANDLES.contains(&name)),
        [.., name] => HANDLES.contains(name),
        [] => false,
    }
}

/// The token before the parentheses with which `tokens` ends.
fn called_function<'a>(tokens: &[&'a str]) -> Option<&'a str> {
    let mut depth = 0;
    let mut backwards = tokens.iter().copied().rev();
    for token in backwards.by_ref() {
        match token {
            ")" => depth += 1,
            "(" if depth == 1 => break,
            "(" => depth -= 1,
            _ => {}
        }
    }
    backwards.next()
}

/// The breaches of a small crate to which one file is added. `groups` has a method with a unique name, one with an ambiguous
/// name, one on another type, and one that other layers cannot see.
fn breaches_with(file: &str, code: &str) -> Vec<String> {
    let sources = [
        ("context.rs", "pub struct RequestContext {\n    pub(crate) security: Arc<Security>,\n}"),
        ("access/mod.rs", "struct Security;\nfn list() {}"),
        ("groups/a.rs", "impl RequestContext {\n    pub async fn seek() {}\n    pub(crate) fn list() {}\n}"),
        ("groups/mod.rs", "impl Security {\n    pub(super) fn shows_group() {}\n}"),
        ("groups/b.rs", "impl RequestContext {\n    pub(super) fn chunks() {}\n}"),
        (file, code),
    ];
    breaches(&sources.map(|(file, code)| Source::new(&format!("{ROOT}{file}"), code)))
}

#[test]
fn each_kind_of_upward_use_is_reported() {
    for (file, code, expected) in [
        ("topics/a.rs", "use crate::groups::lag;", "`topics` must not use `groups`"),
        ("topics/mod.rs", "use super::{errors, services};", "`services`"),
        ("topics/a.rs", "use crate::*;", "`*`"),
        ("topics/a.rs", "use crate::server::About;", "`server`"),
        ("errors/a.rs", "use crate::RequestContext;", "`RequestContext`"),
        ("new_module.rs", "", "move it into one of"),
        ("topics/a.rs", "fn f() { any_name\n.seek(); }", "`seek` of `groups`"),
        ("context/a.rs", "fn f() { it.seek::<u8>(); }", "`seek` of `groups`"),
        ("topics/a.rs", "fn f() { security.shows_group(); }", "`shows_group` of `groups`"),
        ("topics/a.rs", "impl RequestContext {\n    fn f() { self.list(); }\n}", "`list` of `groups`"),
        ("topics/a.rs", "impl Caller for RequestContext {\n    fn f() { Self::list(self); }\n}", "`list`"),
        ("topics/a.rs", "fn f() { self.context.clone().list(); }", "`list`"),
        ("topics/a.rs", "fn f() { it.as_stored_caller(g(1))?.list(); }", "`list`"),
        ("topics/a.rs", "fn f() { all.map(RequestContext::list); }", "`list`"),
        ("budget/a.rs", "fn f() { context.security.mode }", "`security` of `access`"),
        ("topics/a.rs", "fn f() { &it.areas.extension }", "`extension` of `extension`"),
    ] {
        let found = breaches_with(file, code);
        assert!(matches!(&found[..], [breach] if breach.contains(expected)), "{code}: {found:?}");
    }
}

#[test]
fn downward_uses_and_other_functions_of_the_same_name_pass() {
    for (file, code) in [
        ("admin/a.rs", "use crate::{Boxed, groups};\nfn f() { context.seek(context.areas.groups); }"),
        ("groups/c.rs", "fn f() { context.list(context.security); }"),
        ("topics/a.rs", "fn f() { context.views.list(); view(context).list(); } // context.seek()"),
        ("topics/a.rs", "impl RequestContext {\n}\nimpl Other {\n    fn f() { self.list(); }\n}"),
        ("topics/a.rs", "fn f() { crate::server::detached(); }"),
        ("topics/a.rs", "fn f() { slice.chunks(2); }"),
        ("budget/a.rs", "fn f() { config.security }"),
        ("context/a.rs", "use crate::groups::State;\nfn f() { context.security }"),
    ] {
        let found = breaches_with(file, code);
        assert!(found.is_empty(), "{code}: {found:?}");
    }
}
