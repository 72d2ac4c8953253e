//! Where a broker's keys and certificates are. The files are read when it starts.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use caudal_net::authority::{KEY_FILE, KEY_VARIABLE};

use super::settings::Given;
use super::{Config, ConfigError, SubjectFormat, UserRules};

/// Where systemd puts the files of `LoadCredential`.
const CREDENTIALS_VARIABLE: &str = "CREDENTIALS_DIRECTORY";

/// Keys that need the cluster key, each with other keys that must be set too.
const NEEDS: [(&str, &[&str]); 12] = [
    (SASL_PLAINTEXT, &[]),
    (SASL_PLAINTEXT_MECHANISMS, &[SASL_PLAINTEXT]),
    ("tls.certificate", &["tls.key"]),
    ("tls.key", &["tls.certificate"]),
    ("tls.client_authority", &[]),
    ("tls.user_rules", &["tls.client_authority"]),
    ("oidc.keys", &["oidc.issuer", "oidc.audience"]),
    ("oidc.keys_url", &["oidc.issuer", "oidc.audience"]),
    ("oidc.ca_file", &["oidc.keys_url"]),
    ("oidc.refresh", &["oidc.keys_url"]),
    ("oidc.issuer", &[OIDC_KEYS]),
    ("oidc.audience", &[OIDC_KEYS]),
];

pub(super) const SASL_PLAINTEXT: &str = "kafka.sasl_plaintext";
pub(super) const SASL_PLAINTEXT_MECHANISMS: &str = "kafka.sasl_plaintext_mechanisms";

const OIDC_KEYS: &str = "oidc.keys_url or oidc.keys";

/// The settings of TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Security {
    /// `security.key`, or where the cluster key was found; `None` for a broker without TLS.
    pub key: Option<KeySource>,
    /// `security.require`: whether a broker with a key refuses plaintext and anonymous clients.
    pub require: bool,
    /// `security.disabled`: a data directory that has been secured may be used without a key.
    pub disabled: bool,
    /// `tls.certificate`: the operator's own certificate chain, for clients.
    pub certificate: Option<PathBuf>,
    /// `tls.key`: its private key.
    pub certificate_key: Option<PathBuf>,
    /// `tls.hosts`: further names for the issued certificates.
    pub hosts: Vec<String>,
    /// `tls.client_authority`: further authorities of client certificates.
    pub client_authority: Option<PathBuf>,
    /// `tls.user_rules`: the users of their subjects.
    pub user_rules: UserRules,
    /// `tls.subject_format`: the spelling of a subject to which those rules apply.
    pub subject_format: SubjectFormat,
    /// `kafka.sasl_plaintext`: the addresses of `kafka.listen` that accept a login without TLS.
    pub sasl_plaintext: Vec<SocketAddr>,
    /// `kafka.sasl_plaintext_mechanisms`: what those offer without TLS in addition to SCRAM.
    pub sasl_plaintext_mechanisms: Vec<&'static str>,
}

/// Which OIDC tokens are accepted.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Oidc {
    /// `oidc.keys`: a file with the issuer's JSON Web Key Set.
    pub keys: Option<PathBuf>,
    /// `oidc.keys_url`: where the issuer publishes that set.
    pub keys_url: Option<String>,
    /// `oidc.ca_file`: the CAs that verify that server; `None` for those of the system.
    pub ca_file: Option<PathBuf>,
    /// `oidc.refresh`: the time between two fetches.
    pub refresh: Option<Duration>,
    /// `oidc.issuer`: the value of `iss`.
    pub issuer: String,
    /// `oidc.audience`: a value of `aud`.
    pub audience: String,
}

/// Where the cluster key is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// In this file.
    File(PathBuf),
    /// In the environment variable.
    Variable,
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeySource::File(path) => path.display().fmt(f),
            KeySource::Variable => f.write_str(KEY_VARIABLE),
        }
    }
}

/// Looks for the key in the environment, among systemd's credentials, beside the configuration file, and in the working folder.
///
/// An empty variable and a broken link count as found: the start then fails, instead of going on without TLS.
pub(super) fn find_key(configuration: Option<&Path>) -> Option<KeySource> {
    if std::env::var_os(KEY_VARIABLE).is_some() {
        return Some(KeySource::Variable);
    }
    let credential = std::env::var_os(CREDENTIALS_VARIABLE).map(|folder| Path::new(&folder).join(KEY_FILE));
    let beside = configuration.map(|file| file.with_file_name(KEY_FILE));
    let mut places = credential.into_iter().chain(beside).chain([PathBuf::from(KEY_FILE)]);
    let found = places.find(|path| path.symlink_metadata().is_ok())?;
    Some(KeySource::File(std::path::absolute(&found).unwrap_or(found)))
}

/// Refuses settings that would have no effect: their author would think the broker protected.
pub(super) fn check(config: &Config, given: &Given) -> Result<(), ConfigError> {
    let has_key = config.security.key.is_some();
    if let Some(key) = config.security.key.as_ref().filter(|_| config.security.disabled) {
        return Err(ConfigError::DisabledWithKey { key: key.to_string() });
    }
    let is_set = |keys: &str| keys.split(" or ").any(|key| given.contains_key(key));
    for (key, others) in NEEDS.into_iter().filter(|(key, _)| is_set(key)) {
        if let Some(missing) = others.iter().copied().find(|other| !is_set(other)) {
            return Err(ConfigError::Incomplete { key, missing });
        }
        if !has_key {
            return Err(ConfigError::NoKey { key });
        }
    }
    let key = "security.require";
    if config.security.require && given.contains_key(key) && !has_key {
        return Err(ConfigError::NoKey { key });
    }
    Ok(())
}

/// Checks that `kafka.sasl_plaintext` names only listeners. To be called when their addresses are final.
pub(super) fn check_sasl_plaintext(config: &Config) -> Result<(), ConfigError> {
    match config.security.sasl_plaintext.iter().find(|address| !config.kafka_listen.contains(address)) {
        Some(address) => Err(ConfigError::Value {
            key: SASL_PLAINTEXT.to_owned(),
            value: address.to_string(),
            why: "expected addresses that are also in kafka.listen".to_owned(),
        }),
        None => Ok(()),
    }
}
