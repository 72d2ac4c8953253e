//! What each layer of the broker must not use. Cargo enforces the direction of imports between crates: see `crates.rs`.

use crate::source::{Source, has_word};

/// What no module of decisions may touch: it would not replay from a seed.
const PURE: &[&str] = &[
    "tokio",
    "tonic",
    "caudal_proto::v1",
    "std::time",
    "std::thread",
    "std::net",
    "std::fs",
    "getrandom",
    "HashMap",
    "HashSet",
    "async",
];

/// What the log must not know: it blocks, and its payloads are opaque.
const BYTES: &[&str] = &[
    "tokio",
    "tonic",
    "raft",
    "protobuf",
    "caudal_proto::v1",
    "std::time",
    "std::net",
    "getrandom",
    "async",
];

/// What would let a listener or the console act as the broker, or read the catalog without a permission.
const PRIVILEGED: &[&str] = &["Privileged", "caudal_broker_api_queues::server"];

/// The beginning of a path, and the crates and modules that its files must not name.
const FORBIDDEN: &[(&str, &[&str])] = &[
    ("broker/base/src/", PURE),
    ("broker/fs/src/", BYTES),
    ("broker/log/src/", BYTES),
    ("broker/balancer/src/", PURE),
    ("broker/queues/src/", PURE),
    ("broker/registry/src/", &["tokio", "tonic", "std::fs", "std::net", "std::time", "getrandom", "async"]),
    ("broker/state/src/", PURE),
    ("broker/node/src/", PURE),
    ("broker/node/src/consensus/", &["caudal_broker_state"]),
    ("broker/config/src/", &["tokio", "tonic", "std::thread", "async"]),
    ("broker/shard/src/", PURE),
    ("broker/shard/src/", &["raft", "protobuf", "caudal_broker_config"]),
    ("broker/runtime/src/", &["tonic", "raft", "protobuf"]),
    ("broker/api/", &["hyper", "raft", "protobuf", "std::fs"]),
    ("broker/monitoring/src/", &["hyper", "raft", "protobuf", "std::fs"]),
    ("broker/listeners/", &["raft", "protobuf", "std::fs", "caudal_broker_api::server"]),
    ("broker/listeners/", PRIVILEGED),
    ("broker/console/", PRIVILEGED),
    ("broker/listeners/kafka/", &["tonic", "hyper"]),
    ("broker/listeners/http/", &["tonic"]),
];

/// Every use of something forbidden.
pub(crate) fn breaches(sources: &[Source]) -> Vec<String> {
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust() && !is_exempt(&source.path)) {
        let tests_from = source.lines_with("mod tests {").first().copied().unwrap_or(usize::MAX);
        for (layer, words) in FORBIDDEN.iter().filter(|(layer, _)| source.path.starts_with(layer)) {
            for word in *words {
                let lines = source.lines_with(word).into_iter().filter(|line| *line < tests_from);
                found.extend(
                    lines.map(|line| format!("{}:{line}: {layer} must not use `{word}`", source.path)),
                );
            }
        }
    }
    found
}

/// Every line of `api` outside `remote/` that names a connection or a generated client.
pub(crate) fn own_connections(sources: &[Source]) -> Vec<String> {
    let is_checked =
        |path: &str| path.starts_with("broker/api/") && !path.starts_with("broker/api/src/remote/");
    let connects = |line: &str| {
        has_word(line, "Channel")
            || ["ServiceClient", "_service_client", "tonic::client"].iter().any(|it| line.contains(it))
    };
    let mut found = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust() && is_checked(&source.path)) {
        let lines = (1..).zip(source.code.lines()).filter(|(_, line)| connects(line));
        found.extend(
            lines.map(|(line, _)| format!("{}:{line}: call other brokers through `remote`", source.path)),
        );
    }
    found
}

/// Tests and build scripts may read files and share maps.
fn is_exempt(path: &str) -> bool {
    (path.ends_with("/build.rs") && !path.contains("/src/"))
        || path.split('/').any(|part| {
            let stem = part.trim_end_matches(".rs");
            stem == "tests" || stem.ends_with("_tests")
        })
}

#[test]
fn the_table_can_be_broken() {
    let broken = |path: &str, text: &str| breaches(&[Source::new(path, text)]).len();
    assert_eq!(broken("broker/node/src/a.rs", "use std::time::Instant; async fn f() {}"), 2);
    assert_eq!(broken("broker/state/src/a.rs", "use std::collections::HashMap;"), 1);
    assert_eq!(broken("broker/node/src/consensus/a.rs", "use caudal_broker_state::Catalog;"), 1);
    assert_eq!(broken("broker/listeners/kafka/src/a.rs", "use tonic::Status;"), 1);
    assert_eq!(broken("broker/listeners/grpc/src/a.rs", "use caudal_broker_api::server::contexts;"), 1);
    assert_eq!(broken("broker/console/src/a.rs", "use caudal_broker_api::{extension::Privileged};"), 1);
}

#[test]
fn what_the_table_allows_passes() {
    let broken = |path: &str, text: &str| breaches(&[Source::new(path, text)]);
    assert!(broken("broker/log/src/a.rs", "let s = \"tokio\"; // tokio").is_empty());
    assert!(broken("broker/log/src/a/tests.rs", "use std::time::Duration;").is_empty());
    assert!(broken("broker/log/src/a.rs", "mod tests {\nuse std::time::Duration;\n}").is_empty());
    assert!(broken("broker/state/src/a.rs", "fn asynchronous() {}").is_empty());
}
