//! The schemas of a topic, for listeners whose clients send and receive JSON.

use std::sync::Arc;

use caudal_broker_state::Topic;
use caudal_proto::v1;
use caudal_proto::v1::get_schema_request::Schema as Lookup;
use caudal_schema::limits::BARE_VERSIONS_MAX;
use caudal_schema::{Frame, JsonForm, Layout, Schema, SchemaId, Writer, decode_bare};

use super::{Snapshot, Work};
use crate::errors::{Failed, Refusal, RegistryRefusal};
use crate::{Boxed, RequestContext};

/// The latest version of a subject.
#[derive(Debug, Clone)]
pub struct SubjectWriter {
    pub subject: String,
    pub version: i32,
    pub writer: Writer,
}

/// A part is `None` if its subject does not exist.
#[derive(Debug, Clone, Default)]
pub struct TopicWriters {
    pub key: Option<SubjectWriter>,
    pub value: Option<SubjectWriter>,
}

/// Converts a topic's records to JSON, with the schemas that the caller may read. Its methods may compile a schema.
pub struct RecordReader {
    context: RequestContext,
    /// Or why the registry is unavailable.
    state: Result<Snapshot, String>,
    /// The subject of binary values without an id.
    bare: Option<String>,
}

fn layout_of(topic: &Topic) -> (String, Layout) {
    Layout::of_topic(&topic.name, |key| topic.values.get(key).map(|it| it.value.as_str()))
}

impl RequestContext {
    /// How JSON is encoded for a topic. It sees every registration that was acknowledged before the call, because plain JSON
    /// among encoded records stops their consumers.
    ///
    /// # Errors
    /// The registry is unavailable, the caller may not read a subject, or the topic's `schema.subject` does not exist.
    pub fn topic_writers<'a>(&'a self, topic: &'a Topic) -> Boxed<'a, Result<TopicWriters, Failed>> {
        Box::pin(async move {
            let (state, (subject, layout)) = (self.leased_schemas().await?, layout_of(topic));
            let key = self.subject_writer(&state, format!("{}-key", topic.name), Layout::Framed).await?;
            Ok(TopicWriters { key, value: self.subject_writer(&state, subject, layout).await? })
        })
    }

    async fn subject_writer(
        &self,
        state: &Snapshot,
        subject: String,
        layout: Layout,
    ) -> Result<Option<SubjectWriter>, Failed> {
        let request =
            v1::GetSchemaRequest { schema: Some(Lookup::Subject(subject.clone())), ..Default::default() };
        let v1::SchemaVersion { id, version, .. } = match self.view(state).find(&request) {
            Err(Refusal::Registry(RegistryRefusal::UnknownSubject { .. })) if layout != Layout::Bare => {
                return Ok(None);
            }
            found => found?.1.expect("invariant: a subject is found with its version"),
        };
        let schema = match state.cached(id) {
            Some(schema) => schema,
            None => {
                let state = Arc::clone(state);
                self.on_registry_thread(Work::Read, move |_| state.parsed(id))
                    .await?
                    .map_err(Refusal::from)?
            }
        };
        Ok(Some(SubjectWriter { subject, version, writer: Writer::new(schema, id, layout) }))
    }

    /// `ids` are those that the records name. The registry's leader is asked only if this broker does not know them all.
    pub async fn record_reader(&self, topic: &Topic, ids: &[SchemaId]) -> RecordReader {
        let (subject, layout) = layout_of(topic);
        let bare = (layout == Layout::Bare).then_some(subject);
        let local = self.schema_snapshot();
        let knows = |id: &SchemaId| local.as_ref().is_some_and(|state| state.id_of(*id).is_some());
        let state = match bare.is_none() && ids.iter().all(knows) {
            true => Ok(local.unwrap_or_default()),
            false => self.current_schemas().await.or_else(|refusal| local.ok_or(refusal.to_string())),
        };
        RecordReader { context: self.clone(), state, bare }
    }
}

impl RecordReader {
    /// Whether values are decoded even if they name no schema.
    pub fn has_bare_subject(&self) -> bool {
        self.bare.is_some()
    }

    /// The schema that a key or a value names in its prefix or its header. A small 64-bit number looks like id 0.
    pub fn frame<'a>(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Frame<'a>> {
        Frame::find(bytes, header).filter(|frame| frame.id > SchemaId::Number(0))
    }

    /// The JSON, or why there is none. `None` if the key refers to no schema.
    pub fn key(&self, bytes: &[u8], header: Option<&[u8]>, form: JsonForm) -> Option<Result<String, String>> {
        let Frame { id, payload } = RecordReader::frame(bytes, header)?;
        Some(
            self.schema(id)
                .and_then(|schema| schema.decode_as(payload, form).map_err(|why| format!("{id}: {why}"))),
        )
    }

    /// The same for a value.
    pub fn value(
        &self,
        bytes: &[u8],
        header: Option<&[u8]>,
        form: JsonForm,
    ) -> Option<Result<String, String>> {
        let Some(subject) = &self.bare else { return self.key(bytes, header, form) };
        let bare = self.versions(subject).and_then(|versions| decode_bare(&versions, bytes, form));
        // The topic may have had ids before it got its subject.
        Some(
            bare.map(|(_, json)| json)
                .or_else(|why| self.key(bytes, header, form).and_then(Result::ok).ok_or(why)),
        )
    }

    fn versions(&self, subject: &str) -> Result<Vec<(i32, Arc<Schema>)>, String> {
        let state = self.state.as_ref().map_err(String::clone)?;
        let mut versions =
            self.context.view(state).versions(subject, true).map_err(|refusal| refusal.to_string())?;
        versions.sort_by_key(|it| (it.deleted, -it.version));
        Ok(versions
            .iter()
            .take(BARE_VERSIONS_MAX)
            .filter_map(|it| Some((it.id, state.parsed(it.id).ok()?)))
            .collect())
    }

    fn schema(&self, id: SchemaId) -> Result<Arc<Schema>, String> {
        let state = self.state.as_ref().map_err(String::clone)?;
        let id = self.context.view(state).schema(id).map_err(|refusal| refusal.to_string())?.id;
        state.parsed(id).map_err(|refusal| refusal.to_string())
    }
}
