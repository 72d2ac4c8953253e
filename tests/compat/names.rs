//! The names that programs use: of the SDK and of the commands' JSON from their source, of the API, of the configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use caudal_broker::config::{Config, reference};
use syn::punctuated::Punctuated;
use syn::{Attribute, Fields, Ident, ImplItem, Item, ItemImpl, Token, Type, UseTree, Visibility};

use crate::releases::{self, Release};

/// The source of the SDK, and of the one type that it hands on from elsewhere. `Reason` is in the list of the API.
const SDK: &str = "client/src";
const CODEC: &str = "proto/src/batch/codec.rs";

const API: &str = "proto/api.txt";

/// The source of the commands: a folder for each verb.
const COMMANDS: &str = "cli/src";
/// The verbs whose JSON is partly defined in files that they share with the console.
const SHARED: [(&str, &str); 2] =
    [("cluster", "display/src/health.rs"), ("consume", "display/src/record.rs")];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// What can be named of the SDK, one thing a line. A struct or an enum that is open to all stands with all it has: one
/// field more breaks whoever builds it, one variant more whoever matches it.
fn sdk() -> BTreeSet<String> {
    let mut files = Vec::new();
    sources(&root().join(SDK), &mut files);
    let parsed = |path: &Path| syn::parse_file(&fs::read_to_string(path).unwrap()).unwrap();
    let mut names = Names::default();
    for item in parsed(&root().join(SDK).join("lib.rs")).items {
        match item {
            Item::Use(item) if is_public(&item.vis) => names.export(&item.tree),
            Item::Mod(item) if is_public(&item.vis) => {
                names.modules.insert(item.ident.to_string());
            }
            _ => {}
        }
    }
    for path in files.iter().chain([&root().join(CODEC)]) {
        let module = path.file_stem().unwrap().to_str().unwrap();
        parsed(path).items.iter().for_each(|item| names.add(module, item));
    }
    names.lines
}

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
    let folder = root().join(COMMANDS);
    let mut files = Vec::new();
    sources(&folder, &mut files);
    let own = files.iter().map(|path| {
        let inside = path.strip_prefix(&folder).unwrap().components().collect::<Vec<_>>();
        (if inside.len() > 1 { inside[0].as_os_str().to_str().unwrap() } else { "all" }, path.clone())
    });
    let mut lines = BTreeSet::new();
    for (verb, path) in own.chain(SHARED.map(|(verb, path)| (verb, root().join(path)))) {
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

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

#[derive(Default)]
struct Names {
    exported: BTreeSet<String>,
    modules: BTreeSet<String>,
    lines: BTreeSet<String>,
}

impl Names {
    fn export(&mut self, tree: &UseTree) {
        match tree {
            UseTree::Path(path) => self.export(&path.tree),
            UseTree::Group(group) => group.items.iter().for_each(|tree| self.export(tree)),
            UseTree::Name(name) => {
                self.exported.insert(name.ident.to_string());
            }
            UseTree::Rename(_) | UseTree::Glob(_) => panic!("the SDK hands names on one by one, as they are"),
        }
    }

    /// Whether users see a type. One within the SDK may have the same name.
    fn has(&self, name: &Ident, visibility: &Visibility) -> bool {
        is_public(visibility) && self.exported.contains(&name.to_string())
    }

    fn add(&mut self, module: &str, item: &Item) {
        match item {
            Item::Const(item) if self.modules.contains(module) && is_public(&item.vis) => {
                self.lines.insert(format!("const {module}::{}", item.ident));
            }
            Item::Type(item) if self.has(&item.ident, &item.vis) => {
                self.lines.insert(format!("type {}", item.ident));
            }
            Item::Struct(item) if self.has(&item.ident, &item.vis) => {
                self.lines.insert(format!("struct {}{}", item.ident, open(&item.fields)));
                self.derived(&item.ident.to_string(), &item.attrs);
            }
            Item::Enum(item) if self.has(&item.ident, &item.vis) => {
                let variants = item.variants.iter().map(|one| one.ident.to_string());
                self.lines.insert(format!("enum {} {{ {} }}", item.ident, sorted(variants)));
                self.derived(&item.ident.to_string(), &item.attrs);
            }
            Item::Impl(item) => self.implemented(item),
            _ => {}
        }
    }

    fn derived(&mut self, name: &str, attributes: &[Attribute]) {
        self.lines.extend(traits(attributes).iter().map(|derived| format!("impl {derived} for {name}")));
    }

    fn implemented(&mut self, item: &ItemImpl) {
        let Type::Path(to) = &*item.self_ty else { return };
        let to = last(&to.path);
        if !self.exported.contains(&to) {
            return;
        }
        if let Some((_, path, _)) = &item.trait_ {
            // What it is made from (`From<…>`) may be a type of the SDK's own; `Drop` is its own affair.
            let plain = path.segments.last().is_some_and(|segment| segment.arguments.is_none());
            if plain && !path.is_ident("Drop") {
                self.lines.insert(format!("impl {} for {to}", last(path)));
            }
            return;
        }
        for item in &item.items {
            match item {
                ImplItem::Fn(item) if is_public(&item.vis) => {
                    self.lines.insert(format!("fn {to}::{}", item.sig.ident));
                }
                ImplItem::Const(item) if is_public(&item.vis) => {
                    self.lines.insert(format!("const {to}::{}", item.ident));
                }
                _ => {}
            }
        }
    }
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

/// The fields of a struct that anybody can build; nothing of another one.
fn open(fields: &Fields) -> String {
    if fields.is_empty() || !fields.iter().all(|field| is_public(&field.vis)) {
        return String::new();
    }
    let names = fields.iter().map(|field| field.ident.as_ref().map_or("_".to_owned(), ToString::to_string));
    format!(" {{ {} }}", sorted(names))
}

/// What was released and is not so any more, with what it has become.
fn broken(kept: &[String], now: &BTreeSet<String>) -> Vec<String> {
    let name = |line: &str| line.split([' ', '=']).take(2).collect::<Vec<_>>().join(" ");
    let now_by_name: BTreeMap<String, &String> = now.iter().map(|line| (name(line), line)).collect();
    let gone = kept.iter().filter(|line| !now.contains(*line));
    gone.map(|line| match now_by_name.get(&name(line)) {
        Some(found) if !line.starts_with("impl") => format!("{line}\n    has become {found}"),
        _ => format!("{line}\n    is gone"),
    })
    .collect()
}

fn keeps(release: &Release, list: &str, now: &BTreeSet<String>, who: &str) {
    let broken = broken(&release.lines(list), now);
    assert!(
        broken.is_empty(),
        "{who} of release {} breaks when they upgrade:\n  {}\nLeave it as it was, and give what is new a name of its own: \
         docs/internals/releases.md.",
        release.commit,
        broken.join("\n  ")
    );
}

#[test]
fn every_name_of_the_sdk_stays() {
    if let Some(release) = releases::to_record() {
        release.write("sdk.txt", &sdk().into_iter().collect::<Vec<_>>());
    }
    for release in releases::all() {
        keeps(&release, "sdk.txt", &sdk(), "Whoever has a program with caudal-client");
    }
}

#[test]
fn every_field_of_the_json_stays() {
    if let Some(release) = releases::to_record() {
        release.write("json.txt", &json().into_iter().collect::<Vec<_>>());
    }
    for release in releases::all() {
        let kept = release.lines("json.txt");
        let missing = missing_objects(&kept, &json());
        assert!(
            missing.is_empty(),
            "scripts that read the JSON of release {} miss fields of:\n  {}\nKeep their names, and add what is new beside them.",
            release.commit,
            missing.join("\n  ")
        );
    }
}

#[test]
fn a_field_of_the_json_with_another_name_is_told() {
    let kept = ["topic { name, partitions }", "group { name }"].map(str::to_owned);
    let missing =
        |now: &[&str]| missing_objects(&kept, &now.iter().map(|line| (*line).to_owned()).collect()).len();
    assert_eq!(missing(&["topic { bytes, name, partitions }", "group { name }"]), 0);
    assert_eq!(missing(&["topic { count, name }", "group { name }", "log { name, partitions }"]), 1);
}

/// That `proto/api.txt` says what the `.proto` files say is a test beside them.
#[test]
fn every_name_of_the_api_stays() {
    let now = fs::read_to_string(root().join(API)).unwrap();
    let now: BTreeSet<String> = now.lines().map(str::to_owned).collect();
    if let Some(release) = releases::to_record() {
        release.write("api.txt", &Vec::from_iter(now.clone()));
    }
    for release in releases::all() {
        keeps(&release, "api.txt", &now, "Whoever has a program made from the .proto files");
    }
}

#[test]
fn every_key_of_the_configuration_stays() {
    if let Some(release) = releases::to_record() {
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
        release.write("broker.toml", &reference().lines().map(set).collect::<Vec<_>>());
    }
    for release in releases::all() {
        let text = release.lines("broker.toml").join("\n");
        if let Err(error) = Config::parse(Some(&text), &[]) {
            panic!(
                "Brokers configured for release {} do not start when they are upgraded: {error}",
                release.commit
            );
        }
    }
}

/// Programs prove nothing about what they do not use. An item that several releases have needs a program of only one of them.
#[test]
fn the_programs_of_the_releases_use_every_name() {
    let part = |c: char| !c.is_alphanumeric() && c != '_';
    let (mut released, mut used) = (BTreeSet::new(), BTreeSet::new());
    for release in releases::all() {
        let mut programs = String::new();
        for entry in fs::read_dir(&release.folder).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|end| end == "rs") {
                programs += &fs::read_to_string(path).unwrap();
            }
        }
        let words: BTreeSet<&str> = programs.split(part).chain([""]).collect();
        for item in release.lines("sdk.txt").into_iter().filter(|line| !line.starts_with("impl")) {
            if item.split(part).skip(1).all(|name| words.contains(name)) {
                used.insert(item.clone());
            }
            released.insert(item);
        }
    }
    let unused: Vec<&String> = released.difference(&used).collect();
    assert!(unused.is_empty(), "no program of a release uses all names of {unused:#?}");
}

#[test]
fn what_breaks_programs_is_told() {
    let kept = ["enum Kind { A, B }", "fn Client::connect", "struct Tail { end, start }"].map(str::to_owned);
    let told = |now: &[&str]| broken(&kept, &now.iter().map(|line| (*line).to_owned()).collect());
    assert_eq!(
        told(&["enum Kind { A, B }", "fn Client::connect", "fn New::it", "struct Tail { end, start }"]),
        [""; 0]
    );
    let now = ["enum Kind { A, B, C }", "struct Tail { end }"];
    let gone = "fn Client::connect\n    is gone";
    let become_of = |line: &str, found: &str| format!("{line}\n    has become {found}");
    assert_eq!(told(&now), [become_of(&kept[0], now[0]), gone.to_owned(), become_of(&kept[2], now[1])]);
}
