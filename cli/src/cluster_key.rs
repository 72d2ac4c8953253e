//! Finds the cluster key. A command that has it, and no other login, is the operator.

use std::fmt;
use std::path::{Path, PathBuf};

use caudal_client::Profile;
use caudal_net::authority::{ClusterKey, KEY_FILE, KEY_VARIABLE};
use caudal_proto::secret::Secret;

use crate::args::Global;
use crate::failure::Failure;
use crate::values::read_text;

/// Where the packages keep a broker's configuration, and so its key.
const PACKAGE_FOLDER: &str = "/etc/caudal";

/// Has the effect of `--no-cluster-key`, unless it is empty.
pub(crate) const NO_KEY_VARIABLE: &str = "CAUDAL_NO_CLUSTER_KEY";

/// Where the key is.
#[derive(Debug, Clone)]
pub(crate) enum KeySource {
    File(PathBuf),
    Text(Secret),
}

impl KeySource {
    /// By the flag; by the profile or the environment; in the working folder; beside the packages' configuration.
    pub(crate) fn find(global: &Global, profile: &Profile) -> Option<KeySource> {
        if let Some(path) = global.cluster_key.as_deref().or(profile.cluster_key_file()) {
            return Some(KeySource::File(path.to_owned()));
        }
        if let Some(text) = profile.cluster_key() {
            return Some(KeySource::Text(Secret::new(text)));
        }
        if global.no_cluster_key || std::env::var_os(NO_KEY_VARIABLE).is_some_and(|value| !value.is_empty()) {
            return None;
        }
        if let Some(text) = std::env::var(KEY_VARIABLE).ok().filter(|text| !text.is_empty()) {
            return Some(KeySource::Text(Secret::new(text)));
        }
        let here = Some(PathBuf::from(KEY_FILE)).filter(|path| path.exists());
        // That key is not meant for users who cannot read it.
        let packaged = || {
            Some(Path::new(PACKAGE_FOLDER).join(KEY_FILE)).filter(|path| std::fs::File::open(path).is_ok())
        };
        here.or_else(packaged).map(KeySource::File)
    }

    pub(crate) fn read(&self) -> Result<ClusterKey, Failure> {
        let key = match self {
            KeySource::File(path) => {
                ClusterKey::parse(&read_text(path).map_err(|error| Failure::refused(error.to_string()))?)
            }
            KeySource::Text(text) => ClusterKey::parse(text.expose()),
        };
        key.map_err(|error| Failure::refused(format!("{self}: {error}")))
    }
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeySource::File(path) => path.display().fmt(f),
            KeySource::Text(_) => f.write_str(KEY_VARIABLE),
        }
    }
}

/// The hashes of all lines, as a profile's `authority` has them.
pub(crate) fn hashes(key: &ClusterKey) -> String {
    key.hashes().iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// The failure of a command that needs the key.
pub(crate) fn missing() -> Failure {
    Failure::refused(format!(
        "no readable {KEY_FILE} in the working directory or in {PACKAGE_FOLDER}: pass --cluster-key FILE, or create \
         a key with `caudal security init`"
    ))
}
