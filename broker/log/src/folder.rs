//! The data folder: which node it belongs to, and the lock that lets only one broker use it.

mod identity;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use caudal_broker_base::ids::NodeId;
use caudal_broker_fs::Probe;
use uuid::Uuid;

use super::{Fatal, is_no_space, paths};
pub use identity::{Home, Identity};

/// What a folder may hold before it is a data folder: the remains of an interrupted start, what a new file system contains,
/// the cluster key, and the default directory of tiered storage, which may be another volume.
const IGNORED_NAMES: &[&str] =
    &["LOCK", "identity.tmp", "identity.copy.tmp", "lost+found", "cluster.key", "remote"];

/// Why a data folder cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The path is a file, or lies below a file.
    #[error("{} is not a directory: set data.dir to another path", root.display())]
    NotAFolder {
        /// The path.
        root: PathBuf,
    },
    /// The folder cannot be written to.
    #[error("cannot write to the data directory {} ({source}): give this user write permission, or set data.dir \
         to another path", root.display())]
    NotWritable {
        /// The folder.
        root: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file system lacks a feature that the log needs.
    #[error("the file system of the data directory {} (type {file_system}) does not support {}: set data.dir to a \
         local file system such as ext4 or XFS; in a container, use a volume instead of a directory shared with the \
         host", root.display(), missing.join(" or "))]
    Unsupported {
        /// The directory.
        root: PathBuf,
        /// The type of its file system.
        file_system: String,
        /// The features, each with the system's error.
        missing: Vec<String>,
    },
    /// The folder holds other files.
    #[error(
        "{} is not a data directory: it is not empty (it contains {found:?}) and has no identity file; set \
         data.dir to an empty or new directory, or restore the file `identity`", root.display()
    )]
    NotOurs {
        /// The folder.
        root: PathBuf,
        /// The first of these files.
        found: String,
    },
    /// A broker with another format made it.
    #[error("the data directory {} has format {found}, but this broker reads formats up to {}: use a release that \
         supports it", root.display(), identity::FORMAT)]
    Version {
        /// The folder.
        root: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The identity file does not validate.
    #[error("{} is damaged ({why}): restore it, or start with an empty data directory so that the broker joins as \
         a new node, which needs another broker in cluster.seeds", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// Another broker is running on it.
    #[error("the data directory {} is in use by {}: stop that process, or set data.dir to another path", root.display(), holder(*pid))]
    InUse {
        /// The folder.
        root: PathBuf,
        /// The other broker's process id, if it is known.
        pid: Option<u32>,
    },
    /// It belongs to another node.
    #[error("the data directory {} belongs to node {has} of its cluster, not to node {asked}", root.display())]
    OtherNode {
        /// The folder.
        root: PathBuf,
        /// The node it belongs to.
        has: NodeId,
        /// The node that was asked for.
        asked: NodeId,
    },
    /// The disk failed.
    #[error("{}: {source}", file.display())]
    Io {
        /// The file.
        file: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

fn holder(pid: Option<u32>) -> String {
    pid.map_or("another process".to_owned(), |pid| format!("process {pid}"))
}

/// A data folder, locked until this is dropped.
#[derive(Debug)]
pub struct Folder {
    root: PathBuf,
    identity: Identity,
    lock_file: LockFile,
    _lock: fs::File,
}

impl Folder {
    /// Opens and locks a data folder. An empty or missing one becomes the data folder of a new node with this id, which belongs
    /// to no cluster yet.
    ///
    /// # Errors
    /// See [`FolderError`].
    pub fn open(root: &Path, node_uuid: Uuid) -> Result<Folder, FolderError> {
        make(root)?;
        let known = Identity::read(root)?;
        if known.is_none() {
            nothing_in_it(root)?;
        }
        let (lock_file, lock) = lock(root)?;
        check_file_system(root)?;
        // Another broker may have set it up before this one got the lock.
        let identity = match Identity::read(root)? {
            Some(identity) => {
                identity.mend(root);
                identity
            }
            None => {
                nothing_in_it(root)?;
                let new = Identity { node_uuid, home: None, format: identity::FIRST_FORMAT };
                new.write(root)?;
                new
            }
        };
        Ok(Folder { root: root.to_owned(), identity, lock_file, _lock: lock })
    }

    /// The path of the folder.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Tells later whether the folder was taken away.
    pub fn lock_file(&self) -> &LockFile {
        &self.lock_file
    }

    /// The node's identity.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Records durably to which cluster the node belongs. Only a rebuild changes that later.
    ///
    /// # Errors
    /// `OtherNode` if it already belongs elsewhere; or an error of the disk.
    pub fn settle(&mut self, home: &Home) -> Result<(), FolderError> {
        match &self.identity.home {
            Some(has) if has == home => Ok(()),
            Some(has) => {
                let (has, asked) = (has.node_id, home.node_id);
                Err(FolderError::OtherNode { root: self.root.clone(), has, asked })
            }
            None => {
                let settled = Identity { home: Some(home.clone()), ..self.identity.clone() };
                settled.write(&self.root)?;
                self.identity = settled;
                Ok(())
            }
        }
    }

    /// Records durably that this node has a new replica of the control partition, in its own cluster or in a rebuilt one.
    ///
    /// # Errors
    /// From the disk.
    pub fn replace_home(&mut self, home: Home) -> Result<(), FolderError> {
        let identity = Identity { home: Some(home), ..self.identity.clone() };
        identity.write(&self.root)?;
        self.identity = identity;
        Ok(())
    }
}

/// Raises the format of a running broker's data directory, durably, so that older releases reject it.
///
/// # Errors
/// From the disk.
pub fn raise_format(root: &Path, format: u32) -> Result<(), FolderError> {
    assert!(format <= identity::FORMAT, "invariant: a release reads the formats that it writes");
    match Identity::read(root)? {
        Some(known) if known.format < format => Identity { format, ..known }.write(root),
        // An earlier attempt may have failed before its last sync.
        Some(_) => sync(root),
        None => {
            Err(FolderError::Io { file: paths::identity_path(root), source: io::ErrorKind::NotFound.into() })
        }
    }
}

/// The lock file of a folder: its path, and which file it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockFile {
    path: PathBuf,
    file_id: (u64, u64),
}

impl LockFile {
    /// Whether the folder was removed, moved, or replaced. If so, what is written to its open files is lost, or lies elsewhere.
    pub fn is_lost(&self) -> bool {
        match fs::metadata(&self.path) {
            Ok(there) => file_id(&there) != self.file_id,
            // Other errors are the disk's. A write reports them better.
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        }
    }

    /// [`LockFile::is_lost`] as the error that stops the broker.
    ///
    /// # Errors
    /// It is lost.
    pub fn check(&self) -> Result<(), Fatal> {
        if !self.is_lost() {
            return Ok(());
        }
        let root = self.path.parent().unwrap_or(&self.path).display();
        let source = io::Error::other("it was removed, moved or replaced while the broker was running");
        Err(Fatal { what: format!("using the data directory {root}"), source })
    }
}

fn file_id(facts: &fs::Metadata) -> (u64, u64) {
    (facts.dev(), facts.ino())
}

/// Creates the folder durably and closed to other users if it is missing, and checks that it is a folder and can be written to.
fn make(root: &Path) -> Result<(), FolderError> {
    let not_writable = |source| FolderError::NotWritable { root: root.to_owned(), source };
    match fs::metadata(root) {
        Ok(facts) if facts.is_dir() => {}
        Ok(_) => return Err(FolderError::NotAFolder { root: root.to_owned() }),
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
            return Err(FolderError::NotAFolder { root: root.to_owned() });
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(root).map_err(not_writable)?;
            let above = root.parent().filter(|above| !above.as_os_str().is_empty()).unwrap_or(Path::new("."));
            if let Err(error) = sync(above) {
                // The probe has the better message if directories cannot be synced at all.
                check_file_system(root)?;
                return Err(error);
            }
        }
        Err(source) => return Err(not_writable(source)),
    }
    let access = rustix::fs::Access::WRITE_OK | rustix::fs::Access::EXEC_OK | rustix::fs::Access::READ_OK;
    rustix::fs::access(root, access).map_err(|errno| not_writable(errno.into()))
}

/// Rejects a file system on which the broker cannot run, and warns about one that weakens its guarantees.
fn check_file_system(root: &Path) -> Result<(), FolderError> {
    let probe = Probe::run(root, &paths::lock_path(root));
    if !probe.missing.is_empty() {
        let Probe { file_system, missing, .. } = probe;
        return Err(FolderError::Unsupported { root: root.to_owned(), file_system, missing });
    }
    let warn = |problem: &str| {
        tracing::warn!(
            "the file system of the data directory {} (type {}) {problem}: in production, set data.dir to a local \
             file system such as ext4 or XFS",
            root.display(),
            probe.file_system
        );
    };
    if probe.is_nfs() {
        warn("is NFS, where an outage can lose the directory's lock or acknowledged records");
    }
    if probe.lacks_direct_reads {
        warn(
            "does not support O_DIRECT, so after a failed sync the broker cannot verify what reached the disk",
        );
    }
    Ok(())
}

fn nothing_in_it(root: &Path) -> Result<(), FolderError> {
    let io = |source| FolderError::Io { file: root.to_owned(), source };
    let mut names = Vec::new();
    for entry in fs::read_dir(root).map_err(io)? {
        names.push(entry.map_err(io)?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| !IGNORED_NAMES.contains(&name.as_str()));
    match names.into_iter().min() {
        None => Ok(()),
        Some(found) => Err(FolderError::NotOurs { root: root.to_owned(), found }),
    }
}

/// Locks the folder and writes this process's id into the lock file.
fn lock(root: &Path) -> Result<(LockFile, fs::File), FolderError> {
    let path = paths::lock_path(root);
    let mut file = match fs::File::options().read(true).write(true).create(true).truncate(false).open(&path) {
        Ok(file) => file,
        Err(source) => return Err(FolderError::NotWritable { root: root.to_owned(), source }),
    };
    let io = |source| FolderError::Io { file: path.clone(), source };
    match file.try_lock() {
        Ok(()) => {}
        Err(fs::TryLockError::WouldBlock) => {
            let pid = fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok());
            return Err(FolderError::InUse { root: root.to_owned(), pid });
        }
        Err(fs::TryLockError::Error(source)) => return Err(io(source)),
    }
    file.set_len(0).map_err(io)?;
    match writeln!(file, "{}", std::process::id()) {
        // The id only serves an error message, and a broker must be able to start on a full disk.
        Err(error) if is_no_space(&error) => {}
        written => written.map_err(io)?,
    }
    let file_id = file.metadata().map(|facts| file_id(&facts)).map_err(io)?;
    Ok((LockFile { path, file_id }, file))
}

fn sync(folder: &Path) -> Result<(), FolderError> {
    let synced = fs::File::open(folder).and_then(|folder| folder.sync_all());
    synced.map_err(|source| FolderError::Io { file: folder.to_owned(), source })
}

#[cfg(test)]
mod tests;
