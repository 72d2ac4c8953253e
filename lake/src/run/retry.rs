//! The command `retry-errors`: moves the records that can now be decoded from the error table to the table.

mod history;

use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;

use caudal_client::Record;
use caudal_lake_decode::chunks;
use caudal_lake_table::{Fingerprint, KeyChange, Outcome, Writer};

use super::Job;
use super::error::{BadRecord, Error};
use super::ranges::Effect;
use super::topic::{self, Topic};
use history::History;

/// The records of one commit.
const BATCH_BYTES: usize = 32 << 20;
/// How often in a row other writers may overtake a commit.
const ATTEMPTS: usize = 5;

/// What happens to a record of the error table.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Verdict {
    Load,
    /// The table has the record, or a later state of its key.
    Obsolete,
    Keep(String),
}

struct Letter {
    record: Record,
    id: Fingerprint,
    effect: Effect,
    /// Whether the table's keys may have another encoding, and so another partition.
    is_reencoded: bool,
    verdict: Verdict,
}

impl Letter {
    fn kept(record: &Record, reason: &str) -> Letter {
        let (id, verdict) = (Fingerprint::of(record), Verdict::Keep(reason.to_owned()));
        Letter { record: record.clone(), id, effect: Effect::default(), is_reencoded: false, verdict }
    }
}

pub(super) async fn run(job: &Job) -> Result<(), Error> {
    if job.lake.load(&job.options.table).await?.is_none() {
        return Err(Error::NoTable);
    }
    let (mut writer, topic) = topic::open(job).await?;
    let (mut after, mut attempts) = (None, 0);
    let (mut obsolete, mut count, mut first) = (0, 0, None);
    while !*job.stop.borrow() {
        let records = writer.begin_retry(after, BATCH_BYTES / job.options.tables.max(1)).await?;
        if records.is_empty() {
            break;
        }
        let letters = judge(job, &mut writer, &topic, &records).await?;
        if commit(job, &mut writer, &letters).await? == Outcome::Stale {
            attempts += 1;
            if attempts == ATTEMPTS {
                return Err(Error::Overtaken);
            }
            continue;
        }
        job.counters.collect(&mut writer);
        for Letter { id, verdict, .. } in letters {
            (after, attempts) = (Some(id), 0);
            obsolete += u64::from(verdict == Verdict::Obsolete);
            if let Verdict::Keep(reason) = verdict {
                count += 1;
                first.get_or_insert(BadRecord { partition: id.partition, offset: id.offset, reason });
            }
        }
    }
    if obsolete > 0 {
        tracing::info!(
            "records dropped because the table has them, or a later change of their keys: {obsolete}"
        );
    }
    let loaded = job.counters.records_committed.load(Relaxed);
    first.map_or(Ok(()), |first| Err(Error::ErrorsRemain { loaded, count, first }))
}

async fn commit(job: &Job, writer: &mut Writer, letters: &[Letter]) -> Result<Outcome, Error> {
    let with = |verdict: Verdict| -> Vec<Record> {
        letters
            .iter()
            .filter(|letter| letter.verdict == verdict)
            .map(|letter| letter.record.clone())
            .collect()
    };
    let (loaded, obsolete) = (with(Verdict::Load), with(Verdict::Obsolete));
    let parts: Vec<&[Record]> = loaded.chunk_by(|a, b| a.partition == b.partition).flat_map(chunks).collect();
    let positions = writer.positions();
    for chunk in parts {
        let (partition, parsed) = (chunk[0].partition, job.decoder.parse(chunk).await);
        // The registry has changed since the verdict.
        if !parsed.dead_letters.is_empty() {
            return Ok(Outcome::Stale);
        }
        writer.push(partition, &parsed, positions[&partition]).await?;
    }
    Ok(writer.commit_retry(&[loaded, obsolete].concat()).await?)
}

/// Decodes a record, and checks everything except its history.
async fn examine(job: &Job, writer: &mut Writer, record: &Record) -> Result<Letter, Error> {
    let parsed = job.decoder.parse(std::slice::from_ref(record)).await;
    if parsed.truncated_at.is_some() {
        return Ok(Letter::kept(
            record,
            "the source table was truncated here, but this table keeps its rows",
        ));
    }
    if record.offset >= writer.progress().offset(record.partition) || writer.needs_pass() {
        return Ok(Letter::kept(record, "the table has to catch up first; use `caudal-lake run`"));
    }
    let is_reencoded = match writer.admit_keys(record.partition, &parsed, job.options.accept_gap).await? {
        Some(KeyChange::Columns(_, reason)) => return Ok(Letter::kept(record, &reason)),
        Some(KeyChange::Encoding) => writer.allow_moved_keys().await.map(|()| true)?,
        None => false,
    };
    let (id, effect) = (Fingerprint::of(record), Effect::new(record, &parsed));
    Ok(Letter { record: record.clone(), id, effect, is_reencoded, verdict: Verdict::Load })
}

async fn judge(
    job: &Job,
    writer: &mut Writer,
    topic: &Topic,
    records: &[Record],
) -> Result<Vec<Letter>, Error> {
    let mut letters = Vec::with_capacity(records.len());
    let mut rest = records;
    while let Some(chunk) = chunks(rest).next() {
        // A chunk asks the registry only once for a schema that is still missing.
        let parsed = job.decoder.parse(chunk).await;
        let mut failed = parsed.dead_letters.iter().peekable();
        for record in chunk {
            rest = &rest[1..];
            letters.push(match failed.next_if(|failed| failed.record == *record) {
                Some(failed) => Letter::kept(record, &failed.reason),
                None => examine(job, writer, record).await?,
            });
            if parsed.truncated_at == Some(record.offset) {
                break;
            }
        }
    }
    let history = History::read(job, writer, topic, &letters).await?;
    let mut loaded = HashSet::new();
    for letter in letters.iter_mut().rev() {
        // After a rollback, the table may have loaded the record from the topic.
        if history.has_row(&letter.id) {
            letter.verdict = Verdict::Obsolete;
        } else if writer.is_keyed() && letter.verdict == Verdict::Load {
            let key = (letter.id.partition, letter.effect.key);
            letter.verdict = match history.verdict(letter, topic.is_compacted) {
                Verdict::Keep(_) if loaded.contains(&key) => Verdict::Obsolete,
                verdict => verdict,
            };
            loaded.extend((letter.verdict == Verdict::Load && !letter.effect.is_partial).then_some(key));
        }
    }
    Ok(letters)
}
