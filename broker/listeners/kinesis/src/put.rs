//! PutRecord and PutRecords.

use std::sync::Arc;

use caudal_broker_api::errors::Refusal;
use caudal_broker_api::relay::{SplitWrite, Written};

use crate::entries::Entries;
use crate::error::{Error, Kind, Result};
use crate::generations::Generations;
use crate::hash_space::HashSpace;
use crate::limits::{INLINE_BYTES_MAX, PUT_RECORDS_MAX};
use crate::names::shard_id;
use crate::operations::{Call, Reply};
use crate::sequence::Numbering;
use crate::stream::{Stream, Streams};
use crate::wire::{Document, ITEM, Writer};

/// An entry fails if any of its records does.
type Outcome = Result<Receipt, Arc<Error>>;

/// Where an entry's first record is stored.
#[derive(Clone, Copy)]
struct Receipt {
    shard: u64,
    numbering: Numbering,
    offset: i64,
}

pub(crate) async fn record(call: Call) -> Result<Reply> {
    let mut out = call.writer();
    for outcome in put(call, Entries::of_put_record).await? {
        write_receipt(&mut out, outcome.map_err(Arc::unwrap_or_clone)?);
    }
    out.text("EncryptionType", "NONE");
    Ok(out.into())
}

pub(crate) async fn records(call: Call) -> Result<Reply> {
    let mut out = call.writer();
    let outcomes = put(call, Entries::of_put_records).await?;
    // Clients retry failed entries without looking at the error.
    if let Some(Err(error)) = outcomes.first()
        && outcomes.iter().all(|outcome| outcome.as_ref().is_err_and(|error| !error.is_transient()))
    {
        return Err(Error::clone(error));
    }
    out.number("FailedRecordCount", outcomes.iter().filter(|outcome| outcome.is_err()).count() as u64);
    out.text("EncryptionType", "NONE").list("Records");
    for outcome in outcomes {
        out.object(ITEM);
        match outcome {
            Ok(receipt) => write_receipt(&mut out, receipt),
            Err(error) => {
                let code = match error.kind {
                    Kind::ProvisionedThroughputExceeded => &error.kind.name(),
                    _ if error.is_violation() => &error.kind.name(),
                    _ => "InternalFailure",
                };
                out.text("ErrorCode", code).text("ErrorMessage", &error.message);
            }
        }
        out.end();
    }
    Ok(out.into())
}

fn write_receipt(out: &mut Writer, Receipt { shard, numbering, offset }: Receipt) {
    numbering.write(out, "SequenceNumber", offset + 1);
    out.ascii("ShardId", &shard_id(shard));
}

/// Nothing is written unless all entries are well formed.
async fn put(call: Call, decode: fn(&Document) -> Result<Entries>) -> Result<Vec<Outcome>> {
    let stream = call.streams.open(call.topic().await?.id).await?;
    if stream.topic.config.has_key_index {
        return Err(Kind::InvalidArgument.error(format!(
            "stream {} has key.index=true, so it cannot be written through Kinesis, which assigns keys to shards by MD5: \
             write with a Kafka client, the SDK or HTTP, or set key.index=false",
            stream.topic.name
        )));
    }

    let Call { streams, request, .. } = call;
    let (is_large, decode) = (request.bytes() > INLINE_BYTES_MAX, move || decode(&{ request }));
    let entries = if is_large { streams.context.offload(decode).await?? } else { decode()? };
    if let Some(slot) = streams.context.slot() {
        slot.holds(entries.memory())?;
    }
    let mut put =
        Put { outcomes: vec![None; entries.count()], is_pending: vec![true; entries.records.len()], entries };
    put.check_schemas(&streams, &stream).await?;
    if let Err(error) = put.write(&streams, stream).await {
        // After an error for the whole request, the client would repeat the entries that are stored.
        if put.outcomes.iter().all(Option::is_none) {
            return Err(error);
        }
        put.fail((0..put.is_pending.len()).filter(|record| put.is_pending[*record]).collect(), error);
    }
    let unknown = || Err(Arc::new(Refusal::UnknownOutcome.into()));
    Ok(put.outcomes.into_iter().map(|outcome| outcome.unwrap_or_else(unknown)).collect())
}

struct Put {
    entries: Entries,
    /// For each entry.
    outcomes: Vec<Option<Outcome>>,
    /// For each record.
    is_pending: Vec<bool>,
}

impl Put {
    /// Fails each entry that has an invalid record. No record of such an aggregate is written.
    async fn check_schemas(&mut self, streams: &Streams, stream: &Stream) -> Result<()> {
        let (records, buffer) = (&self.entries.records, &self.entries.buffer);
        let record = |index: usize| {
            let (_, record) = &records[index];
            (Some(&buffer[record.key.clone()]), Some(&buffer[record.data.clone()]), Vec::new())
        };
        let violations = streams.context.invalid_records(&stream.topic, records.len(), &record).await?;
        for violation in &violations {
            let (entry, _) = records[violation.record as usize];
            let error = Error::of_violation(entry, violation);
            self.outcomes[entry].get_or_insert(Err(Arc::new(error)));
        }
        if !violations.is_empty() {
            self.is_pending = records.iter().map(|(entry, _)| self.outcomes[*entry].is_none()).collect();
        }
        Ok(())
    }

    /// Records that a leader rejects because the topic has grown are routed again, to the new shards.
    async fn write(&mut self, streams: &Streams, mut stream: Stream) -> Result<()> {
        loop {
            let context = streams.context.with_partition_count(stream.topic.partition_count());
            let mut batches = self.route(streams, &stream).await?;
            while !batches.is_finished() {
                for written in batches.write_next(&context, streams.time_left()).await? {
                    self.note(&stream.generations, written);
                }
            }
            if !self.is_pending.contains(&true) {
                return Ok(());
            }
            stream = streams.open_grown(&stream.topic).await?;
        }
    }

    async fn route<'a>(&self, streams: &Streams, stream: &'a Stream) -> Result<SplitWrite<'a>> {
        let (count, buffer) = (stream.generations.newest().partitions, &self.entries.buffer);
        let space = HashSpace::new(count);
        let partition =
            |entry| if count == 1 { 0 } else { space.partition(self.entries.hash_key(entry)) as i32 };
        let partitions: Vec<i32> = (0..self.entries.count()).map(partition).collect();
        let mut batches = SplitWrite::new(&stream.topic, streams.context.clock().now().wall_ms);
        for (index, (entry, record)) in self.entries.records.iter().enumerate() {
            if index > 0 && index.is_multiple_of(PUT_RECORDS_MAX) {
                streams.context.end_step().await;
            }
            if self.is_pending[index] {
                let (key, data) = (&buffer[record.key.clone()], &buffer[record.data.clone()]);
                let pushed = batches.push(partitions[*entry], index, Some(key), data, std::iter::empty());
                pushed.map_err(|why| Kind::InvalidArgument.error(format!("record {entry}: {why}")))?;
            }
        }
        Ok(batches)
    }

    fn note(
        &mut self,
        generations: &Generations,
        Written { partition, positions, base_offset, .. }: Written,
    ) {
        match base_offset.map_err(Error::from) {
            Ok(base_offset) => {
                let shard = generations.newest().shards().start + partition as u64;
                let numbering = generations.numbering(shard);
                for (record, offset) in positions.into_iter().zip(base_offset..) {
                    self.is_pending[record] = false;
                    self.outcomes[self.entries.records[record].0].get_or_insert(Ok(Receipt {
                        shard,
                        numbering,
                        offset,
                    }));
                }
            }
            Err(error) if error.is_growth() => {}
            Err(error) => self.fail(positions, error),
        }
    }

    fn fail(&mut self, records: Vec<usize>, error: Error) {
        let error = Arc::new(error);
        for record in records {
            self.is_pending[record] = false;
            self.outcomes[self.entries.records[record].0] = Some(Err(Arc::clone(&error)));
        }
    }
}
