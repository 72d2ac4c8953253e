//! Decodes the values of one chunk, each with the schema that it or its topic refers to.

use std::collections::HashMap;
use std::sync::Arc;

use caudal_client::Record;
use caudal_schema::avro::Overlap;
use caudal_schema::{Frame, Payload, SchemaId, VALUE_SCHEMA_HEADER};

use crate::connect::Envelopes;
use crate::json::JsonParser;
use crate::registry::{Binding, Part, Registry, TopicSubjects, WriterSchema};
use crate::shape::Decoded;
use crate::undecodable::Undecodable;

/// What is missing is remembered only here, because it can still be registered for the records of the next chunk.
#[derive(Default)]
pub(crate) struct Payloads<'a> {
    registry: Option<&'a Registry>,
    subjects: Option<&'a TopicSubjects>,
    lacks_subject: bool,
    /// `None` until it has been requested.
    binding: Option<Option<Arc<Binding>>>,
    was_bound: bool,
    schemas: HashMap<SchemaId, Result<Arc<WriterSchema>, Undecodable>>,
    /// By the ids of a version and of an older one.
    overlaps: HashMap<(i32, i32), Overlap>,
    json: JsonParser,
    envelopes: Envelopes,
}

impl<'a> Payloads<'a> {
    pub(crate) fn new(registry: Option<&'a Registry>, subjects: Option<&'a TopicSubjects>) -> Payloads<'a> {
        Payloads {
            registry,
            subjects,
            was_bound: subjects.is_some_and(TopicSubjects::is_bound),
            ..Payloads::default()
        }
    }

    /// Plain JSON in a topic that is not bound costs no request.
    pub(crate) async fn decode(&mut self, record: &Record) -> Result<Decoded, Undecodable> {
        let Some(bytes) = &record.value else { return Ok(Decoded::default()) };
        let header = record.headers.iter().rfind(|found| found.key == VALUE_SCHEMA_HEADER);
        let frame = Frame::find(bytes, header.and_then(|header| header.value.as_deref()));
        let Some(subjects) = self.subjects else { return self.decode_unbound(bytes, frame).await };
        if self.binding.is_none() {
            if !self.was_bound
                && let Ok(decoded) = self.decode_unbound(bytes, frame).await
            {
                return Ok(decoded);
            }
            // The topic's settings may have changed, or its subject may have a new version.
            (self.binding, self.lacks_subject) =
                (Some(Box::pin(subjects.binding()).await.map(Arc::new)), false);
        }
        let Some(Some(binding)) = self.binding.clone() else {
            return self.decode_unbound(bytes, frame).await;
        };
        match self.decode_bound(&subjects.registry, &binding, Payload::bare(bytes)).await {
            // The record may be older than the binding.
            Err(error) => self.decode_unbound(bytes, frame).await.or(Err(error)),
            decoded => decoded,
        }
    }

    /// Like the broker, it takes the newest version that the value conforms to.
    async fn decode_bound(
        &mut self,
        registry: &Registry,
        binding: &Binding,
        payload: Payload<'_>,
    ) -> Result<Decoded, Undecodable> {
        let mut newest = None;
        for (at, id) in binding.ids.iter().enumerate() {
            let schema = self.schema(registry, SchemaId::Number(*id)).await?;
            match schema.validate(payload).and_then(|()| schema.decode(payload, &mut self.json)) {
                Err(error) => _ = newest.get_or_insert(error),
                Ok(decoded) => {
                    self.check_unambiguous(registry, (*id, &schema), &binding.ids[at + 1..], payload.bytes)
                        .await?;
                    return Ok(decoded);
                }
            }
        }
        Err(newest.unwrap_or_else(|| Undecodable::UnknownSubject(binding.subject.clone())))
    }

    /// Avro has no field tags, so an older version may read the same bytes into other fields.
    async fn check_unambiguous(
        &mut self,
        registry: &Registry,
        (id, schema): (i32, &WriterSchema),
        older: &[i32],
        bytes: &[u8],
    ) -> Result<(), Undecodable> {
        let WriterSchema::Avro(new) = schema else { return Ok(()) };
        for &other in older {
            if self.overlaps.get(&(id, other)) == Some(&Overlap::Harmless) {
                continue;
            }
            if let Ok(WriterSchema::Avro(old)) =
                self.schema(registry, SchemaId::Number(other)).await.as_deref()
            {
                let overlap =
                    *self.overlaps.entry((id, other)).or_insert_with(|| new.schema.overlap(&old.schema));
                if new.schema.is_ambiguous(&old.schema, bytes, || overlap) {
                    return Err(Undecodable::Ambiguous(id, other));
                }
            }
        }
        Ok(())
    }

    async fn decode_unbound(
        &mut self,
        bytes: &[u8],
        frame: Option<Frame<'_>>,
    ) -> Result<Decoded, Undecodable> {
        let Some(frame) = frame else { return Ok(self.envelopes.open(self.json.parse(bytes)?)) };
        if let Some(subjects) = self.subjects.filter(|_| self.registry.is_none() && !self.lacks_subject) {
            self.registry = Box::pin(subjects.has_subject(Part::Value)).await.then_some(&subjects.registry);
            self.lacks_subject = self.registry.is_none();
        }
        match self.registry {
            Some(registry) => self.schema(registry, frame.id).await?.decode(frame.payload, &mut self.json),
            // With its schema id in a header, the value can be plain JSON.
            None => Ok(self
                .envelopes
                .open(self.json.parse(bytes).map_err(|_| Undecodable::NoRegistry(frame.id))?)),
        }
    }

    async fn schema(&mut self, registry: &Registry, id: SchemaId) -> Result<Arc<WriterSchema>, Undecodable> {
        if let Some(known) = self.schemas.get(&id) {
            return known.clone();
        }
        let fetched = Box::pin(registry.schema(id)).await;
        self.schemas.entry(id).or_insert(fetched).clone()
    }
}
