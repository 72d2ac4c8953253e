//! The identity file: a few lines of text, readable by people. The last line is a checksum of the others. There are two copies.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use caudal_broker_base::ids::{NodeId, ReplicaId};
use uuid::Uuid;

use super::{FolderError, sync};
use crate::paths;

/// The format of a new data directory, which every release reads.
pub(super) const FIRST_FORMAT: u32 = 1;

/// The newest format that this release reads.
pub(super) const FORMAT: u32 = 4;

/// The largest identity file that is read.
const BYTES_MAX: u64 = 64 * 1024;

/// The identity of a data folder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The id of the node that owns the folder. A new folder is a new node.
    pub node_uuid: Uuid,
    /// The node's place in its cluster; `None` while it looks for one.
    pub home: Option<Home>,
    /// The format of the directory. It never falls.
    pub format: u32,
}

/// A node's place in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Home {
    /// The cluster.
    pub cluster_id: Uuid,
    /// The node's number.
    pub node_id: NodeId,
    /// Its replica of the control partition.
    pub control: ReplicaId,
    /// The nodes with which the cluster began, ordered by number: their ids, and HOST:PORT of their peer listeners. Empty if
    /// this node joined later.
    pub founders: Vec<(Uuid, String)>,
    /// If this node joined later, or has replaced its control replica: the nodes that it contacts first.
    pub contacts: Vec<(NodeId, String)>,
}

impl Identity {
    /// Reads the identity of a data folder without locking it; `None` if there is none. If the file is damaged or missing, the
    /// copy is read.
    ///
    /// # Errors
    /// `Version`, `Damaged`, or an error of the disk.
    pub fn read(root: &Path) -> Result<Option<Identity>, FolderError> {
        let known = read_file(root, paths::identity_path(root));
        match known {
            Ok(None) | Err(FolderError::Damaged { .. } | FolderError::Io { .. }) => {
                let copy = read_file(root, paths::identity_copy_path(root));
                if matches!(copy, Ok(Some(_))) { copy } else { known }
            }
            known => known,
        }
    }

    /// Writes both files durably, the copy first, so that it is never older. Each is written under another name, synced and
    /// renamed; then the folder is synced.
    pub(super) fn write(&self, root: &Path) -> Result<(), FolderError> {
        for path in [paths::identity_copy_path(root), paths::identity_path(root)] {
            let unfinished = paths::unfinished(&path);
            let written = fs::File::create(&unfinished)
                .and_then(|mut file| file.write_all(self.to_text().as_bytes()).and_then(|()| file.sync_all()))
                .and_then(|()| fs::rename(&unfinished, &path));
            written.map_err(|source| FolderError::Io { file: path, source })?;
            sync(root)?;
        }
        Ok(())
    }

    /// Repairs one of the two files from the other. If the disk is full, the broker starts anyway.
    pub(super) fn mend(&self, root: &Path) {
        let text = self.to_text();
        let whole = |path| fs::read(path).is_ok_and(|bytes| bytes == text.as_bytes());
        if !(whole(paths::identity_path(root)) && whole(paths::identity_copy_path(root)))
            && let Err(error) = self.write(root)
        {
            tracing::warn!("cannot keep a backup copy of the data directory's identity file: {error}");
        }
    }

    fn to_text(&self) -> String {
        let mut lines = format!("caudal data folder, format {}\nnode-uuid {}\n", self.format, self.node_uuid);
        if let Some(home) = &self.home {
            let Home { cluster_id, node_id, control, founders, contacts } = home;
            lines += &format!("cluster {cluster_id}\nnode-id {node_id}\ncontrol-replica {control}\n");
            lines.extend(founders.iter().map(|(uuid, address)| format!("founder {uuid} {address}\n")));
            lines.extend(contacts.iter().map(|(node, address)| format!("contact {node} {address}\n")));
        }
        let sum = crc32fast::hash(lines.as_bytes());
        format!("{lines}crc32 {sum:08x}\n")
    }
}

fn read_file(root: &Path, path: PathBuf) -> Result<Option<Identity>, FolderError> {
    let mut text = String::new();
    let read = fs::File::open(&path).and_then(|file| file.take(BYTES_MAX).read_to_string(&mut text));
    match read {
        Ok(_) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(FolderError::Damaged { file: path, why: "it is not text".to_owned() });
        }
        Err(source) => return Err(FolderError::Io { file: path, source }),
    }
    match parse(&text) {
        Ok(identity) => Ok(Some(identity)),
        Err(Wrong::Format(found)) => Err(FolderError::Version { root: root.to_owned(), found }),
        Err(Wrong::Text(why)) => Err(FolderError::Damaged { file: path, why }),
    }
}

enum Wrong {
    Format(u32),
    Text(String),
}

fn parse(text: &str) -> Result<Identity, Wrong> {
    let wrong = |why: &str| Wrong::Text(why.to_owned());
    let sum_at = text.rfind("crc32 ").ok_or(wrong("it has no checksum"))?;
    let (lines, sum) = text.split_at(sum_at);
    if sum != format!("crc32 {:08x}\n", crc32fast::hash(lines.as_bytes())) {
        return Err(wrong("its checksum does not match"));
    }
    let mut lines = lines.lines().peekable();
    let mut value = |key: &str| {
        let line = lines.next_if(|line| line.starts_with(key)).and_then(|line| line.strip_prefix(key));
        line.ok_or(Wrong::Text(format!("the expected {:?} is missing", key.trim())))
    };
    let format = match value("caudal data folder, format ")?.parse() {
        Ok(format @ FIRST_FORMAT..=FORMAT) => format,
        Ok(other) => return Err(Wrong::Format(other)),
        Err(_) => return Err(wrong("its format is not a number")),
    };
    let uuid = |text: &str| Uuid::parse_str(text).map_err(|_| Wrong::Text(format!("{text:?} is not a UUID")));
    let node = |text: &str| text.parse().map(NodeId).map_err(|_| wrong("a node id is not a number"));
    let pair = |text: &str| {
        let pair = text.split_once(' ').map(|(id, address)| (id.to_owned(), address.to_owned()));
        pair.ok_or(wrong("a node has no address"))
    };
    let node_uuid = uuid(value("node-uuid ")?)?;
    let Ok(cluster) = value("cluster ") else {
        return match lines.next() {
            None => Ok(Identity { node_uuid, home: None, format }),
            Some(line) => Err(Wrong::Text(format!("unknown line {line:?}"))),
        };
    };
    let mut home = Home {
        cluster_id: uuid(cluster)?,
        node_id: node(value("node-id ")?)?,
        control: ReplicaId(
            value("control-replica ")?.parse().map_err(|_| wrong("a replica id is not a number"))?,
        ),
        founders: Vec::new(),
        contacts: Vec::new(),
    };
    while let Ok(founder) = value("founder ") {
        let (id, address) = pair(founder)?;
        home.founders.push((uuid(&id)?, address));
    }
    while let Ok(contact) = value("contact ") {
        let (id, address) = pair(contact)?;
        home.contacts.push((node(&id)?, address));
    }
    match lines.next() {
        None => Ok(Identity { node_uuid, home: Some(home), format }),
        Some(line) => Err(Wrong::Text(format!("unknown line {line:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_with_a_true_checksum_are_read_or_named(
            lines in vec((0..9_usize, "[0-9a-f]{0,3}|[ -~]{0,12}"), 0..9),
            whole in 0..9_usize,
        ) {
            let uuid = Uuid::from_u128(7);
            let known = [
                format!("caudal data folder, format {FORMAT}"),
                format!("node-uuid {uuid}"),
                format!("cluster {uuid}"),
                "node-id 3".to_owned(),
                "control-replica 4".to_owned(),
                format!("founder {uuid} a:1"),
                "contact 2 b:1".to_owned(),
                String::new(),
                "crc32 ".to_owned(),
            ];
            // The first lines in their order, then any other lines, each with a value.
            let any = lines.iter().map(|(line, more)| format!("{}{more}\n", known[*line]));
            let text: String = known[..whole].iter().map(|line| format!("{line}\n")).chain(any).collect();
            let text = format!("{text}crc32 {:08x}\n", crc32fast::hash(text.as_bytes()));
            if let Ok(read) = parse(&text) {
                prop_assert!(parse(&read.to_text()).is_ok_and(|again| again == read));
            }
        }
    }
}
