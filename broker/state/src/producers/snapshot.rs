//! The committed part of the producer table as bytes: a protobuf message that begins with a version.
//!
//! Field numbers are never used again. In a producer, 3 to 15 are reserved for an open transaction: its first offset, its time,
//! and its coordinator's epoch.

use bytes::Bytes;
use caudal_broker_base::ids::{Index, Offset, Term};
use prost::Message;

use super::{ProducerBatches, ProducerFrame, Producers, sequence};

/// The version that is written, and the newest that can be read.
const VERSION: u32 = 1;

/// Why bytes are not a valid snapshot of a producer table.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProducersError {
    /// The encoding is malformed.
    #[error("cannot decode the producer snapshot: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A newer release wrote it.
    #[error(
        "the producer snapshot has version {found}, but this broker supports up to {VERSION}: install a newer \
         release"
    )]
    Version {
        /// The snapshot's version.
        found: u32,
    },
    /// A producer's batches are not consecutive, or it occurs twice.
    #[error("the producer snapshot has invalid batches for producer {producer_id}")]
    Producer { producer_id: i64 },
}

#[derive(Clone, PartialEq, Message)]
struct WireProducers {
    #[prost(uint32, tag = "1")]
    version: u32,
    /// The last index in the committed part.
    #[prost(uint64, tag = "2")]
    folded: u64,
    /// By their last batch, the oldest first.
    #[prost(message, repeated, tag = "3")]
    producers: Vec<WireProducer>,
}

#[derive(Clone, PartialEq, Message)]
struct WireProducer {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(sint32, tag = "2")]
    epoch: i32,
    /// The oldest first, all of one epoch.
    #[prost(message, repeated, tag = "16")]
    batches: Vec<WireBatch>,
}

#[derive(Clone, PartialEq, Message)]
struct WireBatch {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(int64, tag = "3")]
    base_offset: i64,
    #[prost(uint32, tag = "4")]
    count: u32,
    #[prost(int64, tag = "5")]
    append_time: i64,
    #[prost(int32, tag = "6")]
    first_sequence: i32,
}

pub(super) fn write(table: &Producers) -> Bytes {
    let producers = table.by_age.values().filter_map(|id| table.known.get(id).map(|known| (id, known)));
    let wire = WireProducers {
        version: VERSION,
        folded: table.folded.0,
        producers: producers
            .map(|(id, known)| WireProducer {
                id: *id,
                epoch: i32::from(known.last().epoch),
                batches: known.batches.iter().map(write_batch).collect(),
            })
            .collect(),
    };
    wire.encode_to_vec().into()
}

pub(super) fn read(bytes: &[u8]) -> Result<Producers, ProducersError> {
    let wire = WireProducers::decode(bytes)?;
    if wire.version != VERSION {
        return Err(ProducersError::Version { found: wire.version });
    }
    let mut table = Producers { folded: Index(wire.folded), ..Producers::default() };
    for producer in wire.producers {
        let id = producer.id;
        let batches = read_batches(producer).ok_or(ProducersError::Producer { producer_id: id })?;
        let last = batches.last().map_or(Index(0), |batch| batch.index);
        let younger = table.by_age.last_key_value().is_none_or(|(index, _)| *index < last);
        if !younger || last > table.folded || table.known.contains_key(&id) {
            return Err(ProducersError::Producer { producer_id: id });
        }
        table.by_age.insert(last, id);
        table.known.insert(id, ProducerBatches { batches });
    }
    Ok(table)
}

fn write_batch(frame: &ProducerFrame) -> WireBatch {
    WireBatch {
        index: frame.index.0,
        term: frame.term.0,
        base_offset: frame.base_offset.0,
        count: frame.count,
        append_time: frame.append_time,
        first_sequence: frame.first_sequence,
    }
}

/// At least one batch, with consecutive sequence numbers.
fn read_batches(producer: WireProducer) -> Option<Vec<ProducerFrame>> {
    let epoch = i16::try_from(producer.epoch).ok()?;
    let read = |batch: WireBatch| ProducerFrame {
        open: None,
        marker: None,
        index: Index(batch.index),
        term: Term(batch.term),
        base_offset: Offset(batch.base_offset),
        count: batch.count,
        append_time: batch.append_time,
        producer_id: producer.id,
        epoch,
        first_sequence: batch.first_sequence,
    };
    let batches: Vec<ProducerFrame> = producer.batches.into_iter().map(read).collect();
    let follows = |pair: &[ProducerFrame]| {
        pair[0].index < pair[1].index
            && pair[1].first_sequence == sequence::after(pair[0].first_sequence, pair[0].count)
    };
    (!batches.is_empty() && batches.windows(2).all(follows)).then_some(batches)
}
