//! Writes dead records to their dead letter topics, at least once. A record is finished only after its letter is acknowledged.

use std::collections::BTreeMap;

use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::mismatched_reply;
use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_queues::{Action, DeadRecord, DeadRecords, Definition, Leased, Outcome, Request, Span};
use caudal_broker_state::Topic;
use caudal_proto::redrive::{DIGEST_HEADER, QUEUE_HEADER};
use caudal_proto::v1;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::QueueContext;
use crate::dead_letters::{encode, headers, size};
use crate::limits::{DEAD_LETTER_HOPS_MAX, DEAD_LETTER_INTERVAL, DEAD_LETTER_RETRY, PATIENCE};
use crate::positions::topic_name;

/// Starts a task for each queue of this coordinator that has dead records, so that a blocked one delays no other.
pub(crate) async fn run(context: QueueContext) {
    let mut movers = JoinSet::new();
    loop {
        sleep(DEAD_LETTER_INTERVAL).await;
        while movers.try_join_next().is_some() {}
        context.evict_chunks();
        for home in context.local_homes() {
            let dead = context.coordinate_here(Request::new("", Action::ListDead(home))).await;
            for queue in dead.map(|dead| dead.names).unwrap_or_default() {
                context.memory.movers.0.lock().entry(queue.clone()).or_insert_with(|| {
                    movers.spawn(Mover { context: context.clone(), queue, error: None }.run());
                    String::new()
                });
            }
        }
    }
}

struct Mover {
    context: QueueContext,
    queue: String,
    /// Why the current pass has left a record.
    error: Option<String>,
}

type Letter = (DeadRecord, v1::Record);

impl Mover {
    async fn run(mut self) {
        while let Ok(Some(moved)) = self.pass().await {
            let error = self.error.take().unwrap_or_default();
            let before = self.context.memory.movers.0.lock().insert(self.queue.clone(), error.clone());
            if !error.is_empty() && before.is_none_or(|before| before.is_empty()) {
                tracing::warn!(queue = ?self.queue, "cannot write dead letters, and keeps trying: {error}");
            }
            if moved == 0 {
                sleep(DEAD_LETTER_RETRY).await;
            }
        }
        self.context.memory.movers.0.lock().remove(&self.queue);
    }

    /// Tries each dead record once. Returns how many were moved; `None` if there were none to try.
    async fn pass(&mut self) -> Result<Option<usize>, Refusal> {
        let (mut after, mut moved) = (None, 0);
        loop {
            let request = Request::new(&self.queue, Action::Dead(after.unwrap_or_default()));
            let response = self.context.coordinate_here(request).await?;
            let (definition, dead) = response.definition.zip(response.dead).ok_or_else(mismatched_reply)?;
            let Some(last) = dead.records.last() else { return Ok(after.map(|_| moved)) };
            after = Some(*last);
            match self.write(&definition, &dead.records).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => {
                    moved += records.len();
                    for dead in &records {
                        self.context.memory.reasons.forget(&self.queue, dead.partition, dead.offset);
                    }
                    let written = Action::DeadLettered(DeadRecords { mark: dead.mark, records });
                    self.context.coordinate_here(Request::new(&self.queue, written)).await?;
                }
                Err(refusal) => {
                    self.error = Some(refusal.to_string());
                    return Ok(Some(moved));
                }
            }
        }
    }

    /// Returns the records whose letters are acknowledged.
    async fn write(
        &mut self,
        definition: &Definition,
        dead: &[DeadRecord],
    ) -> Result<Vec<DeadRecord>, Refusal> {
        let owner = self.context.as_owner(definition)?;
        let owner = owner.with(owner.api.needing(Needs::Topic(Operation::Write)));
        let target = owner.api.topic_by_name(&definition.rules.dead_letter_topic)?;
        // A member of a share group can add a topic that the owner may not read.
        let mut readable = Vec::new();
        for of_topic in dead.chunk_by(|one, next| one.partition.topic == next.partition.topic) {
            let topic = definition.topic(of_topic[0].partition.topic);
            match topic.map_or(Ok(()), |topic| owner.check_reader_of(&self.queue, definition, topic)) {
                Ok(()) => readable.extend_from_slice(of_topic),
                Err(refusal) => self.error = Some(refusal.to_string()),
            }
        }
        let (mut writing, mut written) = (JoinSet::new(), Vec::new());
        let mut letters = self.letters(definition, &readable).await;
        letters.iter_mut().for_each(|letter| self.add_reason(letter, target.config.max_message_bytes));
        for (partition, letters) in batches(&target, letters) {
            let (dead, records): (Vec<_>, Vec<_>) = letters.into_iter().unzip();
            let data = match encode(&self.context, records, target.config.max_message_bytes).await {
                Ok(data) => data,
                Err(refusal) => {
                    self.error = Some(refusal.to_string());
                    continue;
                }
            };
            let item = v1::ProduceItem {
                topic: Some(v1::TopicRef {
                    topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(target.id))),
                }),
                partition: Some(partition),
                data: Some(data),
            };
            let request = v1::ProduceRequest { acks: v1::Acks::All.into(), items: vec![item] };
            let owner = owner.clone();
            writing.spawn(async move { (dead, owner.api.relay_produce(request, PATIENCE).await) });
        }
        for (dead, response) in writing.join_all().await {
            match response?.results.pop().and_then(|result| result.result) {
                Some(v1::produce_result::Result::Receipt(_)) => written.extend(dead),
                Some(v1::produce_result::Result::Error(error)) => self.error = Some(error.message),
                None => return Err(mismatched_reply()),
            }
        }
        Ok(written)
    }

    /// Omits a reason that does not fit, because a letter that is too large is retried forever.
    fn add_reason(&self, (dead, record): &mut Letter, limit: usize) {
        let Some(reason) = self.context.memory.reasons.get(&self.queue, dead.partition, dead.offset) else {
            return;
        };
        record.headers.push(v1::RecordHeader {
            key: headers::REASON.to_owned(),
            value: Some(reason.to_string().into()),
        });
        if size(record) > limit {
            record.headers.pop();
        }
    }

    async fn letters(&mut self, definition: &Definition, dead: &[DeadRecord]) -> Vec<Letter> {
        let leased = |it: &DeadRecord| Leased {
            partition: it.partition,
            span: Span::of(it.offset),
            deliveries: 0,
            bytes: it.bytes.into(),
        };
        let mut sources = BTreeMap::new();
        for reading in self
            .context
            .read_leased(&definition.rules, &dead.iter().map(leased).collect::<Vec<_>>(), None, None)
            .await
        {
            let at = |offset| (reading.partition, offset);
            sources.extend(reading.records().map(|it| (at(it.offset), Ok(it.record.unwrap_or_default()))));
            sources.extend(reading.missing.iter().map(|(span, outcome)| (at(span.first), Err(*outcome))));
            self.error = self.error.take().or(reading.error);
        }
        let letter = |dead: &DeadRecord| {
            let source = sources.remove(&(dead.partition, dead.offset))?;
            Some((*dead, self.letter(definition, dead, source)?))
        };
        dead.iter().filter_map(letter).collect()
    }

    fn letter(
        &mut self,
        definition: &Definition,
        dead: &DeadRecord,
        source: Result<v1::Record, Outcome>,
    ) -> Option<v1::Record> {
        let why = match source {
            Ok(_) if dead.rejected => "a receiver rejected the record",
            Ok(_) => "the record reached the limit of delivery attempts",
            Err(Outcome::Gone) => "the record was deleted from its topic before it could be copied",
            Err(_) => "the batch that ends at this offset is malformed, and cannot be read",
        };
        let mut record = source.unwrap_or_default();
        let topic = topic_name(definition, dead.partition);
        let header =
            |key: &str| str::from_utf8(record.headers.iter().rfind(|it| it.key == key)?.value.as_ref()?).ok();
        let hops = header(headers::HOPS).filter(|_| header(headers::TARGET) == Some(&*topic));
        let hops: u32 = hops.and_then(|hops| hops.parse().ok()).unwrap_or(0);
        if hops >= DEAD_LETTER_HOPS_MAX {
            self.error = Some(format!(
                "offset {} of {topic}:{} has been a dead letter {hops} times, so the dead letter topics form a loop: give \
                 this queue another dead letter topic, or seek past the record",
                dead.offset, dead.partition.number
            ));
            return None;
        }
        record.headers.retain(|header| {
            !header.key.starts_with(headers::PREFIX) && ![QUEUE_HEADER, DIGEST_HEADER].contains(&&*header.key)
        });
        let added = [
            (headers::TOPIC, topic),
            (headers::PARTITION, dead.partition.number.to_string()),
            (headers::OFFSET, dead.offset.to_string()),
            (headers::QUEUE, definition.timer_of(&self.queue).unwrap_or(&self.queue).to_owned()),
            (headers::DELIVERY_COUNT, dead.deliveries.to_string()),
            (headers::MESSAGE, why.to_owned()),
            // The letter gets the current time, or retention might delete it at once.
            (headers::TIMESTAMP, record.timestamp_ms.take().unwrap_or(-1).to_string()),
            (headers::HOPS, (hops + 1).to_string()),
            (headers::TARGET, definition.rules.dead_letter_topic.clone()),
        ];
        record.headers.extend(
            added.map(|(key, value)| v1::RecordHeader { key: key.to_owned(), value: Some(value.into()) }),
        );
        Some(record)
    }
}

/// Groups letters by partition. One that the topic may reject, for its size or for lack of a key, blocks no others.
fn batches(target: &Topic, letters: Vec<Letter>) -> Vec<(i32, Vec<Letter>)> {
    let (mut full, mut open) = (Vec::new(), BTreeMap::<_, (usize, Vec<Letter>)>::new());
    for (dead, record) in letters {
        let (count, size) = (target.partition_count(), size(&record));
        let by_key = record.key.as_ref().map(|key| target.config.partitioner.partition(key, count));
        let partition = by_key.unwrap_or(dead.partition.number % count);
        let (bytes, batch) = open.entry((partition, record.key.is_some())).or_default();
        if !batch.is_empty() && *bytes + size > target.config.max_message_bytes {
            full.push((partition, std::mem::take(batch)));
            *bytes = 0;
        }
        *bytes += size;
        batch.push((dead, record));
    }
    full.extend(open.into_iter().map(|((partition, _), (_, batch))| (partition, batch)));
    full
}
