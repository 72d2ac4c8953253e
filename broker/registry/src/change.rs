//! The outcome of a write: a response, and the records that must be appended first.

use bytes::Bytes;
use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_broker_state::limits::{BATCH_BYTES_CEILING, SCHEMA_IDS_SKIPPED};
use caudal_proto::batch::{self, Builder, Codec, Header};

use crate::limits::SMALL_SUBJECT_BYTES;
use crate::record::{Counter, Record};
use crate::view::{View, shown};

/// The change is `None` if the registry is already as requested.
pub type Decision<R> = Result<(R, Option<Change>), Refusal>;

#[derive(Debug)]
pub struct Change {
    /// The log must still end at its base offset.
    pub header: Header,
    pub batch: Bytes,
    /// The catalog's floor for ids must first be raised to this.
    pub floor: Option<i32>,
    /// For the audit log.
    pub description: String,
}

pub(crate) fn conflict(why: String) -> Refusal {
    RegistryRefusal::Conflict { why }.into()
}

impl View<'_> {
    pub(crate) fn counter(&self) -> Counter {
        Counter { highest_id: self.highest_id(), following: self.state.is_following() }
    }

    /// When the registry is full, small subjects can still evolve: one team cannot stop the others.
    pub(crate) fn change(
        &self,
        records: Vec<Record>,
        counter: Counter,
        description: String,
    ) -> Result<Option<Change>, Refusal> {
        let is_small = |record: &Record| match record {
            Record::Version(subject, ..) | Record::Settings(subject, _) => {
                (1..SMALL_SUBJECT_BYTES).contains(&self.state.subject_bytes(subject))
            }
            Record::Schema(..) | Record::Counter(_) => true,
        };
        self.check_room(&records, || records.iter().all(is_small))?;
        self.encode(records, counter, description)
    }

    /// The reserve is a quarter of `registry.max_bytes`, above that limit.
    pub(crate) fn check_room(
        &self,
        records: &[Record],
        may_use_reserve: impl FnOnce() -> bool,
    ) -> Result<(), Refusal> {
        let growth: isize = records.iter().map(|record| self.state.growth(record)).sum();
        let (bytes, limit) = (self.state.bytes().saturating_add_signed(growth), self.caller.settings().bytes);
        if growth <= 0 || bytes <= limit || (bytes <= limit + limit / 4 && may_use_reserve()) {
            return Ok(());
        }
        let largest = self.subject_names(true).max_by_key(|name| self.state.subject_bytes(name));
        let largest =
            largest.map(|name| format!("; the largest that this user may read is {:?}", shown(name)));
        Err(conflict(format!(
            "the schema registry has reached its limit of {limit} bytes: raise registry.max_bytes, or delete unused subjects permanently{}",
            largest.unwrap_or_default()
        )))
    }

    pub(crate) fn encode(
        &self,
        mut records: Vec<Record>,
        counter: Counter,
        description: String,
    ) -> Result<Option<Change>, Refusal> {
        if records.is_empty() && counter == self.counter() {
            return Ok(None);
        }
        records.push(Record::Counter(counter));
        let mut builder = Builder::new();
        for (key, value) in records.iter().map(Record::encode) {
            let headers = std::iter::empty::<(&str, Option<&[u8]>)>();
            builder.push(self.caller.time_ms(), Some(key.as_bytes()), value.as_deref(), headers)?;
        }
        let mut batch = Vec::from(builder.finish(Codec::None, None)?);
        if batch.len() > BATCH_BYTES_CEILING {
            return Err(conflict(format!(
                "the change exceeds the limit of {BATCH_BYTES_CEILING} bytes: split it"
            )));
        }
        batch::stamp(&mut batch, self.state.end(), 0);
        let floor = Some(counter.highest_id).filter(|id| *id > self.floor.saturating_add(SCHEMA_IDS_SKIPPED));
        Ok(Some(Change { header: Header::parse(&batch)?, batch: batch.into(), floor, description }))
    }
}
