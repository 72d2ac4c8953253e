//! Reads what is left of a state machine's files without recovering them, and without the meta log.

use std::io;
use std::path::Path;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;

use super::frame::MAGIC;
use super::pages::{From, Pages};
use super::{FRAME_HEADER_BYTES, FrameHeader, Fs, Kind, OpenMode, paths, read_snapshot};

/// Everything that validates in a partition's directory, in all generations, whether it was committed or not.
#[derive(Debug, Default)]
pub struct Peeked {
    /// The content of each snapshot.
    pub snapshots: Vec<Bytes>,
    /// The payload of each command.
    pub commands: Vec<Bytes>,
}

/// Reads a partition's snapshots and commands. It changes nothing, and skips what it cannot read: recovery reports that.
pub fn peek(fs: &dyn Fs, root: &Path, partition: PartitionId) -> Peeked {
    let (home, mut peeked) = (paths::partition_home(root, partition), Peeked::default());
    for name in fs.list(&home).unwrap_or_default() {
        if let Some(index) = paths::snapshot_index(&name) {
            peeked.snapshots.extend(read_snapshot(fs, root, partition, index));
        } else if let Ok(generation) = name.parse() {
            let dir = paths::partition_dir(root, partition, generation);
            // Recovery also finds segments that were renamed, so their names do not matter.
            for name in fs.list(&dir).unwrap_or_default() {
                let _ = read_commands(fs, &dir.join(name), &mut peeked.commands);
            }
        }
    }
    peeked
}

fn read_commands(fs: &dyn Fs, file: &Path, commands: &mut Vec<Bytes>) -> io::Result<()> {
    let (mut pages, mut next) = (Pages::new(fs.open(file, OpenMode::Read)?, From::Cache)?, 0);
    while let Some(at) = pages.find(MAGIC, next)? {
        next = at + 1;
        let Ok(header) = FrameHeader::parse(pages.get(at, FRAME_HEADER_BYTES)?) else { continue };
        let payload = pages.get(at + FRAME_HEADER_BYTES as u64, header.payload_len as usize)?;
        if header.kind == Kind::Command && header.check_payload(payload) {
            commands.push(Bytes::copy_from_slice(payload));
            next = at + header.frame_bytes();
        }
    }
    Ok(())
}
