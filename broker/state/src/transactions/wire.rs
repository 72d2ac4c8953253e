//! Encodes the commands and the state of transactions as protobuf messages. Field numbers are never used again.

use caudal_broker_base::ids::PartitionId;
use caudal_proto::batch::Marker;
use caudal_proto::name::GroupName;
use prost::Message;

use super::{IdLimits, OffsetCommit, Outcome, Producer, TransactionCommand, Transactional, Transactions};
use crate::Commit;
use crate::groups::fields::{
    WireOffsets, WirePartitions, read_offsets, read_partitions, write_offsets, write_partitions,
};

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct WireProducer {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int32, tag = "2")]
    epoch: i32,
}

/// Every command; each uses the fields that it has.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireTransactionCommand {
    /// The position of the command in [`TransactionCommand`], from 1.
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(message, optional, tag = "2")]
    producer: Option<WireProducer>,
    #[prost(uint32, tag = "3")]
    timeout_ms: u32,
    #[prost(int32, tag = "4")]
    home: i32,
    #[prost(message, optional, tag = "5")]
    participants: Option<WirePartitions>,
    #[prost(bool, tag = "6")]
    adds: bool,
    #[prost(uint64, tag = "7")]
    serial: u64,
    #[prost(bool, tag = "8")]
    commit: bool,
    #[prost(bool, tag = "9")]
    raises: bool,
    #[prost(int32, tag = "10")]
    number: i32,
    #[prost(message, optional, boxed, tag = "11")]
    offsets: Option<Box<WireOffsetCommit>>,
    #[prost(message, optional, tag = "12")]
    limits: Option<WireLimits>,
    #[prost(uint32, tag = "13")]
    age_ms: u32,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct WireLimits {
    #[prost(uint64, tag = "1")]
    bytes: u64,
    #[prost(int64, tag = "2")]
    retention_ms: i64,
}

impl WireLimits {
    fn of(IdLimits { bytes, retention_ms }: IdLimits) -> WireLimits {
        WireLimits { bytes, retention_ms }
    }

    fn read(self) -> IdLimits {
        IdLimits { bytes: self.bytes, retention_ms: self.retention_ms }
    }
}

#[derive(Clone, PartialEq, Message)]
struct WireOffsetCommit {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(string, optional, tag = "2")]
    member: Option<String>,
    #[prost(int32, tag = "3")]
    epoch: i32,
    #[prost(string, optional, tag = "4")]
    instance: Option<String>,
    #[prost(message, repeated, tag = "5")]
    topics: Vec<WireOffsets>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireTransactions {
    #[prost(int64, tag = "1")]
    last_issued: i64,
    #[prost(message, repeated, tag = "2")]
    ids: Vec<WireTransactional>,
    #[prost(message, optional, tag = "3")]
    limits: Option<WireLimits>,
}

#[derive(Clone, PartialEq, Message)]
struct WireTransactional {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, required, tag = "2")]
    producer: WireProducer,
    #[prost(message, optional, tag = "3")]
    previous: Option<WireProducer>,
    #[prost(uint32, tag = "4")]
    timeout_ms: u32,
    #[prost(int32, tag = "5")]
    number: i32,
    #[prost(int64, tag = "6")]
    started_ms: i64,
    #[prost(message, required, tag = "7")]
    participants: WirePartitions,
    /// The producer in the marker, while the transaction is ending.
    #[prost(message, optional, tag = "8")]
    ending: Option<WireProducer>,
    #[prost(bool, tag = "9")]
    ending_commits: bool,
    #[prost(bool, tag = "10")]
    is_implied: bool,
    #[prost(uint32, tag = "11")]
    outcome: u32,
    #[prost(int64, tag = "12")]
    changed_ms: i64,
    #[prost(uint32, tag = "13")]
    age_ms: u32,
}

impl From<Producer> for WireProducer {
    fn from(Producer { id, epoch }: Producer) -> WireProducer {
        WireProducer { id, epoch: epoch.into() }
    }
}

impl WireProducer {
    fn read(self) -> Option<Producer> {
        Some(Producer { id: self.id, epoch: self.epoch.try_into().ok()? })
    }

    fn of(marker: Marker) -> WireProducer {
        Producer { id: marker.producer_id, epoch: marker.epoch }.into()
    }

    fn marker(self, number: i32, commit: bool) -> Option<Marker> {
        Some(Marker { producer_id: self.id, epoch: self.read()?.epoch, number, commit })
    }
}

/// The outer `None` means that a value is invalid.
fn read_optional(wire: Option<WireProducer>) -> Option<Option<Producer>> {
    wire.map_or(Some(None), |wire| wire.read().map(Some))
}

pub(crate) fn write_command(command: &TransactionCommand) -> WireTransactionCommand {
    let of = |kind, producer: Option<Producer>| WireTransactionCommand {
        kind,
        producer: producer.map(Into::into),
        ..Default::default()
    };
    match *command {
        TransactionCommand::Init { timeout_ms, current, home, limits, .. } => {
            WireTransactionCommand { timeout_ms, home, limits: limits.map(WireLimits::of), ..of(1, current) }
        }
        TransactionCommand::Add { producer, ref participants, .. } => WireTransactionCommand {
            participants: Some(write_partitions(participants)),
            ..of(2, Some(producer))
        },
        TransactionCommand::Join { producer, participant, adds, serial, .. } => WireTransactionCommand {
            participants: Some(write_partitions(&[participant])),
            adds,
            serial,
            ..of(3, Some(producer))
        },
        TransactionCommand::End { producer, commit, raises, .. } => {
            WireTransactionCommand { commit, raises, ..of(4, Some(producer)) }
        }
        TransactionCommand::Expire { number, .. } => WireTransactionCommand { number, ..of(5, None) },
        TransactionCommand::Complete { number, .. } => WireTransactionCommand { number, ..of(6, None) },
        TransactionCommand::Age { number, age_ms, .. } => {
            WireTransactionCommand { number, age_ms, ..of(9, None) }
        }
        TransactionCommand::PendOffsets { ref offsets, number } => {
            let Commit { group, member, offsets: new } = &offsets.commit;
            let wire = WireOffsetCommit {
                group: group.to_string(),
                member: member.as_ref().map(|(member, _)| member.to_string()),
                epoch: member.as_ref().map_or(0, |(_, epoch)| *epoch),
                instance: offsets.instance.as_deref().map(str::to_owned),
                topics: write_offsets(new),
            };
            WireTransactionCommand {
                number,
                adds: offsets.adds,
                offsets: Some(Box::new(wire)),
                ..of(7, Some(offsets.producer))
            }
        }
        TransactionCommand::EndOffsets { marker, .. } => {
            let Marker { number, commit, .. } = marker;
            WireTransactionCommand { number, commit, producer: Some(WireProducer::of(marker)), ..of(8, None) }
        }
    }
}

/// `None` if the kind is unknown or a field is invalid.
pub(crate) fn read_command(id: &str, wire: WireTransactionCommand) -> Option<TransactionCommand> {
    let WireTransactionCommand { timeout_ms, home, adds, serial, commit, raises, number, .. } = wire;
    let (id, producer) = (id.into(), read_optional(wire.producer)?);
    let participants: Vec<PartitionId> = wire.participants.map(read_partitions).unwrap_or_default();
    Some(match wire.kind {
        1 if (0..1 << 14).contains(&home) => TransactionCommand::Init {
            id,
            timeout_ms,
            current: producer,
            home,
            limits: wire.limits.map(WireLimits::read),
        },
        2 => TransactionCommand::Add { id, producer: producer?, participants },
        3 => TransactionCommand::Join {
            id,
            producer: producer?,
            participant: *participants.first()?,
            adds,
            serial,
        },
        4 => TransactionCommand::End { id, producer: producer?, commit, raises },
        5 => TransactionCommand::Expire { id, number },
        6 => TransactionCommand::Complete { id, number },
        7 => {
            let WireOffsetCommit { group, member, epoch, instance, topics } = *wire.offsets?;
            let member = member.map(|member| (member.into(), epoch));
            let commit =
                Commit { group: GroupName::new(&group).ok()?, member, offsets: read_offsets(topics) };
            let offsets =
                OffsetCommit { id, producer: producer?, adds, instance: instance.map(Into::into), commit };
            TransactionCommand::PendOffsets { offsets: Box::new(offsets), number }
        }
        8 => TransactionCommand::EndOffsets { id, marker: wire.producer?.marker(number, commit)? },
        9 => TransactionCommand::Age { id, number, age_ms: wire.age_ms },
        _ => return None,
    })
}

impl Transactions {
    /// `None` before the first command, so that older releases can read the snapshot.
    pub(crate) fn to_wire(&self) -> Option<WireTransactions> {
        let ids = self.ids.iter().map(|(id, known)| WireTransactional {
            id: id.to_string(),
            producer: known.producer.into(),
            previous: known.previous.map(Into::into),
            timeout_ms: known.timeout_ms,
            number: known.number,
            started_ms: known.started_ms,
            participants: write_partitions(&known.participants.iter().copied().collect::<Vec<_>>()),
            ending: known.ending.map(WireProducer::of),
            ending_commits: known.ending.is_some_and(|marker| marker.commit),
            is_implied: known.is_implied,
            outcome: known.outcome as u32,
            changed_ms: known.changed_ms,
            age_ms: known.age_ms,
        });
        (self.last_issued > 0).then(|| WireTransactions {
            last_issued: self.last_issued,
            ids: ids.collect(),
            limits: self.limits.map(WireLimits::of),
        })
    }

    /// `None` if a field is invalid.
    pub(crate) fn from_wire(wire: WireTransactions) -> Option<Transactions> {
        let mut all = Transactions {
            last_issued: wire.last_issued,
            limits: wire.limits.map(WireLimits::read),
            ..Transactions::default()
        };
        for wire in wire.ids {
            let outcomes = [Outcome::Initialized, Outcome::Committed, Outcome::Aborted, Outcome::Expired];
            let ending = wire.ending.map(|producer| producer.marker(wire.number, wire.ending_commits));
            let known = Transactional {
                producer: wire
                    .producer
                    .read()
                    .filter(|it| it.epoch < i16::MAX && it.id >= super::TRANSACTIONAL_PRODUCER_IDS)?,
                previous: read_optional(wire.previous)?,
                timeout_ms: wire.timeout_ms,
                number: wire.number,
                started_ms: wire.started_ms,
                participants: read_partitions(wire.participants).into_iter().collect(),
                ending: ending.map_or(Some(None), |marker| marker.map(Some))?,
                is_implied: wire.is_implied,
                outcome: *outcomes.get(wire.outcome as usize)?,
                changed_ms: wire.changed_ms,
                age_ms: wire.age_ms,
            };
            all.put(wire.id.into(), known);
        }
        Some(all)
    }
}
