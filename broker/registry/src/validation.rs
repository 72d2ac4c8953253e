//! Checks the keys and values of one batch against one state of the registry.

use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::violation::Violation;
use caudal_broker_state::{SCHEMA_SUBJECT, SubjectStrategy, Topic, ValidationLevel};
use caudal_proto::batch::{Codec, Header, INFLATE_BYTES_MAX, Indexed, IndexedRecord};
use caudal_schema::{
    Allowance, Frame, Invalid, KEY_SCHEMA_HEADER, Payload, Schema, SchemaId, VALUE_SCHEMA_HEADER,
};

use crate::State;
use crate::limits::{BOUND_VERSIONS_MAX, INLINE_VALIDATION_RECORDS_MAX};

#[derive(Default)]
pub struct Findings {
    pub violations: Vec<Violation>,
    /// For each violation, the subject whose schemas it may describe.
    pub subjects: Vec<String>,
    /// Whether a newer state of the registry could accept one of these records.
    pub lacks_schema: bool,
    /// Whether one has an unknown id while the registry is being copied from another.
    pub awaits_import: bool,
}

/// The value of `schema.subject`.
pub fn named_subject(topic: &Topic) -> Option<&str> {
    topic
        .values
        .get(SCHEMA_SUBJECT)
        .map(|subject| subject.value.as_str())
        .filter(|subject| !subject.is_empty())
}

/// Whether the topic could validate a key or a value against this subject.
pub fn validates_against(topic: &Topic, subject: &str) -> bool {
    let validation = &topic.config.validation;
    let suffix = subject.strip_prefix(&*topic.name).and_then(|rest| rest.strip_prefix('-'));
    let by_strategy = |strategy, part| match strategy {
        SubjectStrategy::Topic => suffix == Some(part),
        SubjectStrategy::TopicRecord => suffix.is_some(),
        // The name of a record has no dash.
        SubjectStrategy::Record => !subject.contains('-'),
    };

    let of_values = match named_subject(topic) {
        Some(named) => named == subject,
        None if validation.is_json => suffix == Some("value"),
        None => by_strategy(validation.value_strategy, "value"),
    };
    (validation.value != ValidationLevel::None && of_values)
        || (validation.key != ValidationLevel::None && by_strategy(validation.key_strategy, "key"))
}

/// A subject without which the topic rejects records, and which has no version. A subject that has never had one does not count
/// if producers can still register it.
pub fn missing_subject(topic: &Topic, schemas: &State) -> Option<String> {
    let settings = topic.config.validation;
    let value = named_subject(topic).map_or_else(|| format!("{}-value", topic.name), str::to_owned);
    let parts = [
        (value, settings.value, settings.value_strategy, settings.is_bound),
        (format!("{}-key", topic.name), settings.key, settings.key_strategy, false),
    ];
    parts.into_iter().find_map(|(subject, level, strategy, is_bound)| {
        let is_needed = is_bound || (strategy == SubjectStrategy::Topic && schemas.has_subject(&subject));
        (level != ValidationLevel::None && is_needed && schemas.live_ids(&subject).next().is_none())
            .then_some(subject)
    })
}

/// Like [`scan`], but only if that costs less than a change of threads. It compiles no schema, and gives up on an expensive one.
pub fn scan_briefly(
    topic: &Topic,
    schemas: &State,
    batch: &Bytes,
    limit: usize,
) -> Option<Result<Findings, Refusal>> {
    let header = Header::parse(batch).ok()?;
    if header.codec() != Ok(Codec::None) || header.count > INLINE_VALIDATION_RECORDS_MAX {
        return None;
    }

    let settings = topic.config.validation;
    let checks_payloads = settings.key.max(settings.value) == ValidationLevel::Full;
    let needs_record_names = [settings.key_strategy, settings.value_strategy] != [SubjectStrategy::Topic; 2];
    let allowance = match (checks_payloads, needs_record_names) {
        // It only looks up ids.
        (false, false) => Allowance::unlimited(),
        // The search for a record's name is not counted.
        (_, true) if header.count > 1 => return None,
        _ => Allowance::brief(batch.len())?,
    };

    let findings = scan_within(topic, schemas, batch, limit, &allowance, &|| allowance.is_exhausted());
    (!allowance.is_exhausted()).then_some(findings)
}

/// Finds up to `limit` invalid records.
pub fn scan(
    topic: &Topic,
    schemas: &State,
    batch: &Bytes,
    limit: usize,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Findings, Refusal> {
    scan_within(topic, schemas, batch, limit, &Allowance::unlimited(), is_cancelled)
}

fn scan_within(
    topic: &Topic,
    schemas: &State,
    batch: &Bytes,
    limit: usize,
    allowance: &Allowance,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<Findings, Refusal> {
    let settings = topic.config.validation;
    let part = |name, header, level, strategy| {
        let subject = format!("{}-{name}", topic.name);
        Part {
            topic,
            schemas,
            allowance,
            name,
            header,
            level,
            strategy,
            subject,
            bound: None,
            registered: None,
            parsed: None,
        }
    };
    let mut key = part("key", KEY_SCHEMA_HEADER, settings.key, settings.key_strategy);
    let mut value = part("value", VALUE_SCHEMA_HEADER, settings.value, settings.value_strategy);
    if let Some(subject) = named_subject(topic) {
        subject.clone_into(&mut value.subject);
    }
    value.bound =
        settings.is_bound.then(|| schemas.live_ids(&value.subject).rev().take(BOUND_VERSIONS_MAX).collect());
    let (records, mut findings) = (Indexed::new(batch, INFLATE_BYTES_MAX)?, Findings::default());
    for (index, record) in (0..).zip(records.records(i64::MIN)) {
        if is_cancelled() {
            return Err(Refusal::TimedOut);
        }
        let checked = key
            .check(record.key, &record, &mut findings)
            .and_then(|()| value.check(record.value, &record, &mut findings));
        if let Err(violation) = checked {
            findings
                .subjects
                .push(if violation.part == key.name { &key.subject } else { &value.subject }.clone());
            findings.violations.push(Violation { record: index, ..violation });
            if findings.violations.len() >= limit {
                break;
            }
        }
    }
    Ok(findings)
}

/// The rules for keys or for values.
struct Part<'a> {
    topic: &'a Topic,
    schemas: &'a State,
    allowance: &'a Allowance,
    name: &'static str,
    header: &'static str,
    level: ValidationLevel,
    strategy: SubjectStrategy,
    subject: String,
    /// The schemas to try, newest first, if records do not name theirs.
    bound: Option<Vec<i32>>,
    /// The latest lookups: most batches use one schema.
    registered: Option<(SchemaId, i32)>,
    parsed: Option<(i32, Arc<Schema>)>,
}

impl Part<'_> {
    #[inline]
    fn check(
        &mut self,
        bytes: Option<&[u8]>,
        record: &IndexedRecord<'_>,
        findings: &mut Findings,
    ) -> Result<(), Violation> {
        let Some(bytes) = bytes.filter(|_| self.level != ValidationLevel::None) else { return Ok(()) };
        if self.bound.is_some() {
            return self.check_bound(bytes).inspect_err(|_| findings.lacks_schema = true);
        }
        let frame = Frame::find(bytes, record.header(self.header)).ok_or_else(|| self.without_id())?;
        let id = match self.registered {
            Some((known, id)) if known == frame.id && self.strategy == SubjectStrategy::Topic => id,
            _ => self.look_up(frame).inspect_err(|_| {
                findings.lacks_schema = true;
                findings.awaits_import |=
                    self.schemas.is_following() && self.schemas.id_of(frame.id).is_none();
            })?,
        };
        if self.level == ValidationLevel::Full {
            let allowance = self.allowance;
            self.schema(id)?
                .validate_within(frame.payload, allowance)
                .map_err(|invalid| self.mismatch(id, &invalid))?;
        }
        Ok(())
    }

    /// If no version matches, the error is that of the latest.
    fn check_bound(&mut self, bytes: &[u8]) -> Result<(), Violation> {
        let (is_json, mut latest, mut tried) = (self.topic.config.validation.is_json, None, 0);
        let allowance = self.allowance;
        while let Some(&id) = self.bound.as_ref().and_then(|ids| ids.get(tried)) {
            let checked = self.schema(id).map(|schema| {
                if is_json {
                    schema.validate_json_within(bytes, allowance)
                } else {
                    schema.validate_within(Payload::bare(bytes), allowance)
                }
            });
            match checked.and_then(|checked| checked.map_err(|invalid| self.mismatch(id, &invalid))) {
                Ok(()) => return Ok(()),
                Err(violation) => latest = latest.or(Some(violation)),
            }
            tried += 1;
        }
        Err(latest.unwrap_or_else(|| {
            self.violation(format!("subject {} has no schema; register one", self.subject))
        }))
    }

    fn look_up(&mut self, frame: Frame<'_>) -> Result<i32, Violation> {
        if self.strategy != SubjectStrategy::Topic {
            // The message omits the record name, because the producer may not be allowed to read this schema.
            let unregistered = |part: &Self| {
                part.violation(format!("{} is not registered under the subject of its record name", frame.id))
            };
            let id = self.schemas.id_of(frame.id).ok_or_else(|| unregistered(self))?;
            let name =
                self.schema(id).ok().and_then(|schema| schema.record_name(frame.payload)).map(str::to_owned);
            self.subject = name.ok_or_else(|| unregistered(self))?;
            if self.strategy == SubjectStrategy::TopicRecord {
                self.subject = format!("{}-{}", self.topic.name, self.subject);
            }
            return self.schemas.id_in_subject(&self.subject, frame.id).ok_or_else(|| unregistered(self));
        }
        let id = self.schemas.id_in_subject(&self.subject, frame.id);
        self.registered = id.map(|id| (frame.id, id));
        id.ok_or_else(|| {
            self.violation(format!("{} is not registered under subject {}", frame.id, self.subject))
        })
    }

    fn schema(&mut self, id: i32) -> Result<&Schema, Violation> {
        let schema = match self.parsed.take() {
            Some((known, schema)) if known == id => schema,
            _ if self.allowance.is_limited() => self.schemas.cached(id).ok_or_else(|| {
                self.allowance.exhaust();
                self.violation(format!("schema {id} is not compiled yet"))
            })?,
            _ => self
                .schemas
                .parsed(id)
                .map_err(|error| self.violation(format!("schema {id} cannot be used: {error}")))?,
        };
        Ok(&self.parsed.insert((id, schema)).1)
    }

    fn without_id(&self) -> Violation {
        let advice = if self.header == VALUE_SCHEMA_HEADER {
            ", or set schema.encoding=json on the topic for plain JSON"
        } else {
            ""
        };
        self.violation(format!("it has no schema id; use a schema registry serializer{advice}"))
    }

    fn mismatch(&self, id: i32, invalid: &Invalid) -> Violation {
        let problem = format!("{} (schema {id} of subject {})", invalid.problem(), self.subject);
        Violation { field: invalid.path().to_owned(), ..self.violation(problem) }
    }

    #[cold]
    fn violation(&self, problem: String) -> Violation {
        Violation { record: 0, part: self.name, field: String::new(), problem }
    }
}
