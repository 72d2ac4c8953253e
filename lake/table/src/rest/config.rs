//! The settings and the credentials that a catalog sends with a table, in addition to those for all tables.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

use super::Secret;
use crate::clock::{millis, now_ms};
use crate::limits::{TOKEN_LIFETIME_PERMILLE, VENDED_RENEWAL};

pub(super) type Properties = HashMap<String, Value>;

/// The beginnings of the keys whose value is the expiry of credentials, in milliseconds since the epoch.
const EXPIRY_KEYS: [&str; 3] =
    ["s3.session-token-expires-at-ms", "gcs.oauth2.token-expires-at", "adls.sas-token-expires-at-ms"];

const REGION_KEYS: [&str; 2] = ["client.region", "s3.region"];

/// The credentials for the locations that begin with a prefix.
#[derive(Deserialize)]
pub(super) struct StorageCredential {
    prefix: String,
    config: Properties,
}

/// The settings from the most recent load of a table.
#[derive(Debug, Default)]
pub(crate) struct TableConfig {
    settings: HashMap<String, Secret>,
    expires_ms: Option<i64>,
    renew_ms: i64,
    /// The same settings with the credentials for each prefix.
    scoped: Vec<(String, TableConfig)>,
}

impl TableConfig {
    pub(super) fn new(config: Properties, credentials: Vec<StorageCredential>) -> TableConfig {
        let mut scoped = Vec::new();
        for credential in credentials {
            let mut config = config.clone();
            overlay(&mut config, credential.config);
            scoped.push((credential.prefix, TableConfig::new(config, Vec::new())));
        }
        let expiries = config.iter().filter(|(key, _)| is_expiry(key));
        let expires_ms = expiries.filter_map(|(_, value)| value.as_str()?.parse::<i64>().ok()).min();
        let now = now_ms();
        let lifetime = expires_ms
            .map_or(i64::MAX, |at| at.saturating_sub(now).saturating_mul(TOKEN_LIFETIME_PERMILLE) / 1000);
        let settings = config.into_iter().filter_map(|(key, value)| Some((key, value.as_str()?.into())));
        let renew_ms = now + lifetime.clamp(millis(VENDED_RENEWAL.0), millis(VENDED_RENEWAL.1));
        TableConfig { settings: settings.collect(), expires_ms, renew_ms, scoped }
    }

    /// The settings for a directory. The credentials with its longest prefix take precedence over the general ones.
    pub(crate) fn at(&self, location: &str) -> &TableConfig {
        let directory = format!("{location}/");
        let matching = self.scoped.iter().filter(|(prefix, _)| directory.starts_with(prefix));
        matching.max_by_key(|(prefix, _)| prefix.len()).map_or(self, |(_, config)| config)
    }

    /// A value, whether or not it is valid.
    pub(crate) fn secret(&self, key: &str) -> Option<&Secret> {
        self.settings.get(key)
    }

    /// A value that cannot stand in a header counts as missing.
    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.settings.get(key)?.word()
    }

    pub(crate) fn region(&self) -> Option<&str> {
        REGION_KEYS.iter().find_map(|key| self.get(key))
    }

    /// Whether anything concerns an object store.
    pub(crate) fn has_store_settings(&self) -> bool {
        self.settings.keys().any(|key| key.starts_with("s3.") || key == "client.region")
    }

    pub(crate) fn needs_renewal(&self) -> bool {
        now_ms() >= self.renew_ms || self.has_expired()
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.expires_ms.is_some_and(|at| now_ms() >= at)
    }
}

/// Adds more specific settings. A session token and an expiry belong to the credentials that they came with.
pub(super) fn overlay(general: &mut Properties, specific: Properties) {
    let is_credential = |key: &String| {
        key == "s3.access-key-id" || key == "gcs.oauth2.token" || key.starts_with("adls.sas-token.")
    };
    if specific.keys().any(is_credential) {
        general.retain(|key, _| key != "s3.session-token" && !is_expiry(key));
    }
    if REGION_KEYS.iter().any(|key| specific.contains_key(*key)) {
        general.retain(|key, _| !REGION_KEYS.contains(&key.as_str()));
    }
    general.extend(specific);
}

fn is_expiry(key: &str) -> bool {
    EXPIRY_KEYS.iter().any(|start| key.starts_with(start))
}

#[test]
fn the_most_specific_credentials_apply_and_are_renewed_before_they_expire() {
    use serde_json::{from_value, json};
    let expiry = now_ms() + 100_000;
    let of = |prefix: &str| json!({"prefix": prefix, "config": {"s3.access-key-id": prefix, EXPIRY_KEYS[0]: expiry.to_string()}});
    let credentials = from_value(json!(["s3", "s3://b/t/", "s3://b/t/data", "s3://b/t2/"].map(of))).unwrap();
    let general =
        json!({"s3.access-key-id": "general", "s3.session-token": "hunter2", "client.region": "r", "n": 1});
    let config = TableConfig::new(from_value(general.clone()).unwrap(), credentials);
    assert_eq!(config.at("s3://b/t2").get("s3.access-key-id"), Some("s3://b/t2/"));
    let config = config.at("s3://b/t");
    let values = ["s3.access-key-id", "s3.session-token", "client.region"].map(|key| config.get(key));
    assert_eq!(values, [Some("s3://b/t/"), None, Some("r")]);
    assert!(config.renew_ms < expiry || config.has_expired());

    let config = TableConfig::new(from_value(general).unwrap(), Vec::new());
    assert!(config.renew_ms <= now_ms() + millis(VENDED_RENEWAL.1));
    assert!(config.get("s3.session-token").is_some() && !format!("{config:?}").contains("hunter"));
}
