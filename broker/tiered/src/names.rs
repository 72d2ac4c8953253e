//! The names of objects. Those of one partition sort by epoch, and then by number.

use std::fmt;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_log::{Epoch, ObjectId};

/// Sorts before every number.
const CLAIM: &str = "0-claim";

/// Sorts after every number.
const TOMBSTONE: &str = "tombstone";

/// A name in the directory of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name {
    /// Stops the uploads of earlier epochs.
    Claim(Epoch),
    Object(ObjectId),
    /// The topic is deleted.
    Tombstone(Epoch),
}

impl Name {
    /// `None` for any name that a broker would not write.
    pub fn parse(text: &str) -> Option<Name> {
        let (epoch, rest) = text.split_once('/')?;
        let epoch = parse_epoch(epoch)?;
        let name = match rest {
            CLAIM => Name::Claim(epoch),
            TOMBSTONE => Name::Tombstone(epoch),
            _ => {
                let (number, random) = rest.split_once('-')?;
                Name::Object(ObjectId { epoch, number: hex(&number.replace('/', ""))?, random: hex(random)? })
            }
        };
        (name.to_string() == text).then_some(name)
    }

    /// Its epoch and number.
    pub fn rank(&self) -> (Epoch, u64) {
        match *self {
            Name::Claim(epoch) => (epoch, 0),
            Name::Object(id) => id.rank(),
            Name::Tombstone(epoch) => (epoch, u64::MAX),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Name::Claim(epoch) => write!(f, "{}/{CLAIM}", epoch_name(epoch)),
            Name::Object(id) => write!(f, "{}-{:016x}", rank_prefix(id), id.random),
            Name::Tombstone(epoch) => write!(f, "{}/{TOMBSTONE}", epoch_name(epoch)),
        }
    }
}

/// Sorts just before all objects with this epoch and number. A directory holds 4,096 numbers.
pub(crate) fn rank_prefix(id: ObjectId) -> String {
    format!("{}/{:013x}/{:03x}", epoch_name(id.epoch), id.number >> 12, id.number & 0xfff)
}

pub fn epoch_name(epoch: Epoch) -> String {
    format!("{:08x}{:08x}{:016x}", epoch.takeovers, epoch.suffix, epoch.revision)
}

pub fn parse_epoch(text: &str) -> Option<Epoch> {
    let bits = u128::from_str_radix(text, 16).ok()?;
    let epoch = Epoch { takeovers: (bits >> 96) as u32, suffix: (bits >> 64) as u32, revision: bits as u64 };
    (epoch_name(epoch) == text).then_some(epoch)
}

pub fn topic_directory(topic: TopicId) -> String {
    format!("topics/{topic}")
}

pub fn partition_directory(id: PartitionId) -> String {
    format!("{}/{}", topic_directory(id.topic), id.partition)
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}
