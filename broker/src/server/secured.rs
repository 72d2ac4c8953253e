//! Keeps a broker from starting without its cluster key once its data has been secured: it would let everybody in.
//!
//! A start with a key leaves a marker in the data directory. Release 0.2.0 wrote none, and a new broker has none, so the control
//! partition is evidence too: only a broker with a key creates users, ACLs and the audit topic.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use caudal_net::authority::{KEY_FILE, KEY_VARIABLE};

use crate::api::server::SaslPlaintext;
use crate::config::Config;
use crate::ids::PartitionId;
use crate::log::{DiskFs, FolderError, is_no_space, paths, peek};
use crate::state::{AUDIT_TOPIC, Catalog, Command, ConfigSource, TopicValues};

/// The marker's text, for operators. Only its existence counts.
const MARKER: &str = "This data directory has been used with a cluster key. A broker does not start on it without one, unless \
                      security.disabled is true.\n";

/// A broker without a cluster key was started on data that has been secured.
#[derive(Debug, thiserror::Error)]
#[error(
    "the data directory {} belongs to a secured cluster ({evidence}), but no cluster key was found: set {KEY_VARIABLE}, put \
     {KEY_FILE} next to the configuration file, or pass --set security.key=FILE; to turn security off and let anybody read and \
     delete everything, pass --set security.disabled=true",
    root.display()
)]
pub struct KeyMissing {
    root: PathBuf,
    evidence: Evidence,
}

/// The strongest first.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    Marker,
    KeyFile,
    Users,
    AuditTopic,
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Evidence::Marker => f.write_str("it has been used with a cluster key"),
            Evidence::KeyFile => write!(f, "it contains {KEY_FILE}"),
            Evidence::Users => f.write_str("users or ACLs have been created"),
            Evidence::AuditTopic => write!(f, "the topic {AUDIT_TOPIC} has been created"),
        }
    }
}

/// Checks the data directory, which need not exist. It changes nothing.
///
/// # Errors
/// The directory has been secured, and the configuration neither has a key nor turns security off.
pub fn check_secured(config: &Config) -> Result<(), KeyMissing> {
    check(config, || in_directory(&config.data_dir))
}

/// Checks the catalog that the broker has received from its cluster, before it accepts clients.
pub(super) fn check_cluster(config: &Config, catalog: &Catalog) -> Result<(), KeyMissing> {
    check(config, || in_catalog(catalog))
}

fn check(config: &Config, find: impl FnOnce() -> Option<Evidence>) -> Result<(), KeyMissing> {
    if config.security.key.is_some() || config.security.disabled {
        return Ok(());
    }
    find().map_or(Ok(()), |evidence| Err(KeyMissing { root: config.data_dir.clone(), evidence }))
}

/// Writes the marker, durably. A full disk does not prevent the start, because only a running broker can free space.
pub(super) fn mark(root: &Path) -> Result<(), FolderError> {
    let file = paths::secured_path(root);
    if file.exists() {
        return Ok(());
    }
    let written = fs::File::create(&file).and_then(|mut marker| {
        marker.write_all(MARKER.as_bytes())?;
        marker.sync_all()?;
        fs::File::open(root)?.sync_all()
    });
    match written {
        Err(error) if is_no_space(&error) => {
            tracing::warn!("cannot write {}: {error}", file.display());
            Ok(())
        }
        written => written.map_err(|source| FolderError::Io { file, source }),
    }
}

fn in_directory(root: &Path) -> Option<Evidence> {
    if paths::secured_path(root).exists() {
        return Some(Evidence::Marker);
    }
    if root.join(KEY_FILE).exists() {
        return Some(Evidence::KeyFile);
    }
    let control = peek(&DiskFs, root, PartitionId::CONTROL);
    let snapshots = control.snapshots.iter().filter_map(|bytes| in_catalog(&Catalog::restore(bytes).ok()?));
    let commands = control.commands.iter().filter_map(|bytes| in_command(&Command::decode(bytes).ok()?));
    snapshots.chain(commands).min()
}

fn in_catalog(catalog: &Catalog) -> Option<Evidence> {
    if catalog.access().was_used() {
        return Some(Evidence::Users);
    }
    catalog.topic(AUDIT_TOPIC).filter(|topic| is_audit_trail(&topic.values)).map(|_| Evidence::AuditTopic)
}

fn in_command(command: &Command) -> Option<Evidence> {
    match command {
        Command::Access(_) => Some(Evidence::Users),
        Command::CreateTopics { topics, .. } => topics
            .iter()
            .any(|topic| topic.name == AUDIT_TOPIC && is_audit_trail(&topic.values))
            .then_some(Evidence::AuditTopic),
        _ => None,
    }
}

/// Without a key, a client may give its own topic that name. Brokers create theirs with an explicit durability.
fn is_audit_trail(values: &TopicValues) -> bool {
    values.get("durability").is_some_and(|value| value.source == ConfigSource::Topic)
}

/// The Kafka listeners that accept a login without TLS. Logs a warning for each.
pub(super) fn sasl_plaintext(config: &Config) -> SaslPlaintext {
    let mechanisms = config.security.sasl_plaintext_mechanisms.clone();
    let exposed = if mechanisms.is_empty() { "records" } else { "records and credentials" };
    for address in &config.security.sasl_plaintext {
        tracing::warn!(%address, "this Kafka listener accepts SASL_PLAINTEXT, so {exposed} cross the network unencrypted");
    }
    SaslPlaintext { endpoints: config.sasl_plaintext_endpoints(), mechanisms }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::ids::{Index, Term};
    use crate::log::snapshot::{self, Snapshot};
    use crate::rights::UserId;
    use crate::state::AccessChange;

    #[test]
    fn a_snapshot_shows_that_a_user_once_existed() {
        let is_secured = |data: Bytes| {
            let root = tempfile::tempdir().unwrap();
            fs::create_dir_all(paths::partition_home(root.path(), PartitionId::CONTROL)).unwrap();
            let snapshot = Snapshot { index: Index(9), term: Term(6), data };
            snapshot::write(&DiskFs, root.path(), PartitionId::CONTROL, &snapshot).unwrap();
            in_directory(root.path()).is_some()
        };
        let own = crate::node::Identity::alone(uuid::Uuid::from_u128(7), "h:7171".into()).entry();
        let mut catalog = Catalog::alone(own);
        assert!(!is_secured(catalog.snapshot()));
        let (name, (salt_key, change)) = ("ann".to_owned(), Default::default());
        let create = AccessChange::CreateUser { name: name.clone(), id: UserId(1), salt_key, change };
        for change in [create, AccessChange::DeleteUser { name }] {
            drop(catalog.apply(Command::Access(Box::new(change))));
            assert!(is_secured(catalog.snapshot()));
        }
    }
}
