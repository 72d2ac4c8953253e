//! Selects the committed batches of a fetch response.
//!
//! With `read_committed`, a broker still returns aborted batches and markers. It adds a list of the aborted transactions, and
//! leaves the filtering to the client.

use std::collections::BTreeSet;

use bytes::Bytes;
use caudal_kafka::messages::fetch::AbortedTransaction;
use caudal_proto::batch::{self, Header, INFLATE_BYTES_MAX};

use crate::error::Error;
use crate::routes::Partition;

/// The fields of [`Fetched`](crate::Fetched) that depend on the records.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) batches: Vec<Bytes>,
    pub(crate) next_offset: i64,
    pub(crate) holes: bool,
}

/// Selects from `records`, which were fetched at `offset`.
///
/// An unreadable batch is an error only if no progress precedes it, so that everything before it can be copied.
pub(crate) fn committed(
    partition: &Partition,
    offset: i64,
    mut records: Bytes,
    aborted: &[AbortedTransaction],
) -> Result<Committed, Error> {
    let mut filter = Filter::new(aborted);
    let mut read = Committed { batches: Vec::new(), next_offset: offset, holes: false };
    let cause = loop {
        let header = match Header::parse(&records) {
            Ok(header) if header.size() <= records.len() => header,
            // A broker cuts the last batch at the byte limit.
            Ok(_) | Err(batch::Error::TooShort { .. }) => return Ok(read),
            Err(cause) => break cause,
        };
        let batch = records.split_to(header.size());
        match filter.keeps(&header, &batch) {
            Err(cause) => break cause,
            Ok(_) if header.last_offset() < read.next_offset => continue,
            Ok(true) => read.batches.push(batch),
            Ok(false) => {}
        }
        let is_sparse = header.count <= header.last_offset_delta && !header.is_control();
        read.holes |= is_sparse || header.base_offset > read.next_offset;
        read.next_offset = header.last_offset().saturating_add(1);
    };
    let partition = partition.clone();
    match cause {
        _ if read.next_offset > offset => Ok(read),
        batch::Error::Magic { magic: magic @ 0..=1 } => Err(Error::OldFormat { partition, offset, magic }),
        cause => Err(Error::Corrupt { partition, offset, cause }),
    }
}

struct Filter {
    /// The first offset and the producer of each aborted transaction that has not begun yet, the latest first.
    upcoming: Vec<(i64, i64)>,
    /// The producers whose current transaction is aborted.
    aborting: BTreeSet<i64>,
}

impl Filter {
    fn new(aborted: &[AbortedTransaction]) -> Filter {
        let mut upcoming: Vec<_> = aborted.iter().map(|one| (one.first_offset, one.producer_id)).collect();
        upcoming.sort_unstable_by(|a, b| b.cmp(a));
        Filter { upcoming, aborting: BTreeSet::new() }
    }

    /// Whether the next batch of the log has committed records.
    fn keeps(&mut self, header: &Header, batch: &Bytes) -> Result<bool, batch::Error> {
        header.matches(batch)?;
        while let Some((_, producer)) = self.upcoming.pop_if(|(first, _)| *first <= header.last_offset()) {
            self.aborting.insert(producer);
        }
        if header.is_control() {
            if is_abort_marker(batch)? {
                self.aborting.remove(&header.producer_id);
            }
            return Ok(false);
        }
        Ok(header.count > 0 && !(header.is_transactional() && self.aborting.contains(&header.producer_id)))
    }
}

/// Reads only the type in the key, as Kafka's consumer does: other brokers and versions write other values. Compaction may have
/// removed the record.
fn is_abort_marker(batch: &Bytes) -> Result<bool, batch::Error> {
    let record = batch::records(batch, INFLATE_BYTES_MAX)?.next().transpose()?;
    Ok(record.and_then(|record| record.key).is_some_and(|key| matches!(key[..], [_, _, 0, 0, ..])))
}
