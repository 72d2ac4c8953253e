//! Who may depend on whom among the crates of the workspace.

use std::collections::BTreeSet;

use crate::source::Source;

/// The broker's layers, from the bottom: each may depend on those before it.
const LAYERS: [&str; 18] = [
    "base",
    "fs",
    "log",
    "keys",
    "tiered",
    "queues",
    "state",
    "registry",
    "balancer",
    "node",
    "config",
    "shard",
    "runtime",
    "inventory",
    "api",
    "api-consume",
    "api-queues",
    "monitoring",
];

/// The protocols and libraries on which every crate of the broker may depend.
const SHARED: &[&str] = &[
    "caudal-proto",
    "caudal-kafka",
    "caudal-display",
    "caudal-http",
    "caudal-net",
    "caudal-schema",
    "caudal-text",
];

/// What the crates of `lake/` may use of the main workspace.
const LAKE_USES: &[&str] = &[
    "caudal-proto",
    "caudal-client",
    "caudal-display",
    "caudal-net",
    "caudal-nss",
    "caudal-schema",
    "caudal-stamp",
    "caudal-store",
    "caudal-text",
];

/// Whether the crate in a directory may depend on another one of the workspace; `None` if there is no rule for it.
fn may_depend(directory: &str, other: &str, is_dev: bool) -> Option<bool> {
    let is_protocol = SHARED.contains(&other);
    let layer = |name: Option<&str>| LAYERS.iter().position(|layer| Some(*layer) == name);
    let other_layer = layer(other.strip_prefix("caudal-broker-"));
    let may = match directory {
        "proto" | "proto/kafka" | "tests/features" | "examples/kafka/rust" => false,
        "libs/net" | "libs/schema" | "libs/text" => false,
        "broker/node/protobuf-build" | "cli/input" | "cli/nss" | "cli/stamp" => false,
        "client" => matches!(other, "caudal-proto" | "caudal-net" | "caudal-schema" | "caudal-text"),
        "examples/orders" => other == "caudal-client",
        "libs/display" => other == "caudal-proto",
        "libs/http" => other == "caudal-net",
        "libs/store" => matches!(other, "caudal-proto" | "caudal-http" | "caudal-net"),
        "cli/format" => matches!(other, "caudal-display" | "caudal-input"),
        "cli" => matches!(
            other,
            "caudal-proto"
                | "caudal-display"
                | "caudal-client"
                | "caudal-broker"
                | "caudal-broker-balancer"
                | "caudal-format"
                | "caudal-input"
                | "caudal-net"
                | "caudal-nss"
                | "caudal-schema"
                | "caudal-stamp"
                | "caudal-store"
                | "caudal-text"
                | "caudal-transfer"
        ),
        "libs/transfer" => {
            is_protocol || matches!(other, "caudal-client" | "caudal-store" | "caudal-transfer-kafka")
        }
        "broker/tiered" | "broker/config" | "broker/runtime" | "broker/inventory"
            if other == "caudal-store" =>
        {
            true
        }
        "libs/transfer/kafka" => is_protocol,
        "lake" | "lake/decode" | "lake/table" => {
            LAKE_USES.contains(&other) || other.starts_with("caudal-lake-")
        }
        "broker" => is_protocol || other.starts_with("caudal-broker-"),
        "tests/sim" if other.starts_with("caudal-broker") => {
            other_layer.is_some() && other_layer < layer(Some("runtime"))
        }
        "tests" | "tests/harness" | "tests/model" | "tests/sim" | "benches" => true,
        "broker/listeners/kinesis" | "broker/listeners/schemas" if other == "caudal-broker-transport" => true,
        "broker/listeners/http" if matches!(other, "caudal-broker-console" | "caudal-broker-monitoring") => {
            true
        }
        _ if directory == "broker/console" || directory.starts_with("broker/listeners/") => {
            is_protocol || other.starts_with("caudal-broker-api") || (is_dev && other_layer.is_some())
        }
        _ => {
            let own = layer(Some(&directory.strip_prefix("broker/")?.replace('/', "-")))?;
            is_protocol || other_layer.is_some_and(|other| other < own)
        }
    };
    let is_for_tests = other == "caudal-test-features" || (directory == "cli" && other == "caudal-harness");
    Some(may || (is_dev && is_for_tests))
}

/// The only files of `cli/` that may name the broker: `serve` runs it, `log dump|verify` read its files, the errors of
/// both become exit codes, and `values` reads files as the broker reads its configuration.
const CLI_SEES_BROKER: &[&str] = &["cli/src/serve", "cli/src/log", "cli/src/values"];

/// Every dependency that points the wrong way.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources.iter().filter(|s| s.path.ends_with("/Cargo.toml")) {
        let folder = source.path.trim_end_matches("/Cargo.toml");
        if may_depend(folder, "", false).is_none() {
            found.push(format!("{}: no rule says what this crate may depend on", source.path));
        }
        for (other, is_dev) in depends(&source.text) {
            if may_depend(folder, &other, is_dev) == Some(false) {
                found.push(format!("{}: must not depend on {other}", source.path));
            }
        }
    }
    for source in sources.iter().filter(|s| s.path.starts_with("cli/src/")) {
        let allowed = CLI_SEES_BROKER.iter().any(|start| source.path.starts_with(start));
        for line in source.lines_with("caudal_broker").into_iter().filter(|_| !allowed) {
            found.push(format!(
                "{}:{line}: only `serve`, `log` and `values` may name the broker",
                source.path
            ));
        }
    }
    found
}

/// The workspace crates in a manifest's tables of dependencies, each with whether only tests use it.
fn depends(manifest: &str) -> BTreeSet<(String, bool)> {
    let mut names = BTreeSet::new();
    let (mut in_table, mut is_dev) = (false, false);
    for line in manifest.lines() {
        if let Some(table) = line.trim().strip_prefix('[') {
            let table = table.trim_end_matches(']');
            (in_table, is_dev) = (table.ends_with("dependencies"), table.contains("dev-dependencies"));
            names.extend(table.split_once("dependencies.").map(|(_, name)| (name.to_owned(), is_dev)));
        } else if in_table {
            let end = line.find(['.', ' ', '=']).unwrap_or(line.len());
            names.insert((line[..end].to_owned(), is_dev));
        }
    }
    names.retain(|(name, _)| name.starts_with("caudal"));
    names
}

#[test]
fn the_rules_can_be_broken() {
    let broken = |path: &str, text: &str| breaches(&[Source::new(path, text)]).len();
    assert_eq!(broken("client/Cargo.toml", "[dependencies]\ncaudal-broker.workspace = true"), 1);
    assert_eq!(broken("client/Cargo.toml", "[dev-dependencies]\ncaudal-broker = { path = \"x\" }"), 1);
    assert_eq!(broken("broker/Cargo.toml", "[dependencies.caudal-client]\nworkspace = true"), 1);
    assert_eq!(broken("proto/Cargo.toml", "[build-dependencies]\ncaudal-client = \"1\""), 1);
    let (listener, state) = ("broker/listeners/new/Cargo.toml", "broker/state/Cargo.toml");
    assert_eq!(broken(listener, "[dependencies]\ncaudal-broker-api.workspace = true"), 0);
    assert_eq!(broken(listener, "[dependencies]\ncaudal-broker-runtime.workspace = true"), 1);
    let (api, queues) = ("broker/api/Cargo.toml", "broker/api/queues/Cargo.toml");
    assert_eq!(broken(queues, "[dependencies]\ncaudal-broker-api.workspace = true"), 0);
    assert_eq!(broken(api, "[dev-dependencies]\ncaudal-broker-api-queues.workspace = true"), 1);
    assert_eq!(broken(state, "[dependencies]\ncaudal-broker-log.workspace = true"), 0);
    assert_eq!(broken(state, "[dev-dependencies]\ncaudal-broker-node.workspace = true"), 1);
    assert_eq!(broken("cli/Cargo.toml", "[dependencies]\ncaudal-test-features.workspace = true"), 1);
    assert_eq!(broken("lake/table/Cargo.toml", "[dev-dependencies]\ncaudal-broker.workspace = true"), 1);
    assert_eq!(broken("cli/Cargo.toml", "[dependencies]\ncaudal-lake-table = { path = \"x\" }"), 1);
    assert_eq!(broken("tests/sim/Cargo.toml", "[dev-dependencies]\ncaudal-broker-runtime = \"1\""), 1);
    assert_eq!(broken("spare/Cargo.toml", "[package]"), 1);
    assert_eq!(broken("cli/src/topic.rs", "use caudal_broker::ids::NodeId;"), 1);
    assert_eq!(broken("cli/src/serve.rs", "use caudal_broker::server;"), 0);
    assert_eq!(broken("client/Cargo.toml", "[dependencies]\ncaudal-proto.workspace = true"), 0);
}
