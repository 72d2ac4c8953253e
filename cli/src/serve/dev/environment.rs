//! The environment variables through which clients find a development cluster, and no other.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use caudal_broker::server::Ready;

use crate::cluster_key::NO_KEY_VARIABLE;

/// The settings of a profile, after `CAUDAL_`, that name another cluster or turn on TLS.
const PROFILE: [&str; 11] = [
    "PROFILE",
    "AUTHORITY",
    "AUTHORITY_FILE",
    "USER",
    "PASSWORD",
    "PASSWORD_FILE",
    "TOKEN_FILE",
    "CERTIFICATE_FILE",
    "CERTIFICATE_KEY_FILE",
    "CLUSTER_KEY",
    "CLUSTER_KEY_FILE",
];

/// Without these, cloud libraries would fall back to the user's files.
const CREDENTIAL_FILES: [&str; 3] =
    ["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "GOOGLE_APPLICATION_CREDENTIALS"];

const CONSTANTS: [(&str, &str); 7] = [
    (NO_KEY_VARIABLE, "1"),
    ("GOOGLE_CLOUD_PROJECT", "default"),
    ("AWS_REGION", "us-east-1"),
    ("AWS_DEFAULT_REGION", "us-east-1"),
    ("AWS_ACCESS_KEY_ID", "caudal-dev"),
    ("AWS_SECRET_ACCESS_KEY", "caudal-dev"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
];

pub(super) struct Environment {
    /// A listener that `--set` has turned off has no value, and its variables are removed.
    variables: BTreeMap<&'static str, Option<String>>,
    /// A file that does not exist.
    no_file: PathBuf,
}

impl Environment {
    pub(super) fn new(ready: &[Ready], directory: &Path) -> Environment {
        let all = |address: fn(&Ready) -> Option<&str>| {
            ready.iter().map(address).collect::<Option<Vec<_>>>().map(|all| all.join(","))
        };
        let url = |address: Option<&String>| address.map(|address| format!("http://{address}"));
        let (first, kafka) = (&ready[0], all(|broker| broker.kafka.as_deref()));
        let addresses = [
            ("CAUDAL_BROKERS", all(|broker| Some(&broker.grpc))),
            ("CAUDAL_HTTP_URL", url(Some(&first.grpc))),
            ("KAFKA_BOOTSTRAP_SERVERS", kafka.clone()),
            ("KAFKA_BROKERS", kafka),
            ("SCHEMA_REGISTRY_URL", url(first.registry.as_ref())),
            ("PUBSUB_EMULATOR_HOST", Some(first.grpc.clone())),
            ("AWS_ENDPOINT_URL", url(first.kinesis.as_ref())),
            ("AWS_ENDPOINT_URL_KINESIS", url(first.kinesis.as_ref())),
            ("AWS_ENDPOINT_URL_FIREHOSE", url(first.kinesis.as_ref())),
        ];
        let constants = CONSTANTS.map(|(name, value)| (name, Some(value.to_owned())));
        Environment {
            variables: addresses.into_iter().chain(constants).collect(),
            no_file: directory.join("no-credentials"),
        }
    }

    /// What a client in another terminal needs.
    pub(super) fn addresses(&self) -> BTreeMap<&'static str, &str> {
        self.variables.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?))).collect()
    }

    /// Changes all variables except the `kept` ones.
    pub(super) fn apply(&self, command: &mut Command, kept: &[String]) {
        let is_foreign = |name: &String| {
            name.starts_with("AWS_") || name.strip_prefix("CAUDAL_").is_some_and(|it| PROFILE.contains(&it))
        };
        let inherited = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let mut changes: BTreeMap<String, Option<OsString>> =
            inherited.filter(is_foreign).map(|name| (name, None)).collect();
        changes.extend(
            self.variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone().map(Into::into))),
        );
        changes.extend(CREDENTIAL_FILES.map(|name| (name.to_owned(), Some(self.no_file.clone().into()))));
        // Programs disagree on which spelling they read first, so both get the hosts of both.
        let names = ["NO_PROXY", "no_proxy"];
        let mut hosts: Vec<String> =
            names.iter().filter_map(|name| std::env::var(name).ok()).filter(|it| !it.is_empty()).collect();
        if !hosts.iter().any(|hosts| hosts == "*") {
            hosts.dedup();
            hosts.push("127.0.0.1,localhost".to_owned());
            changes.extend(names.map(|name| (name.to_owned(), Some(hosts.join(",").into()))));
        }
        for (name, value) in changes.into_iter().filter(|(name, _)| !kept.contains(name)) {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
    }
}
