//! The schema registry: serves reads from this broker's copy of its state. `schema_log` appends the changes.

pub(crate) mod follower;
pub(crate) mod lease;
mod threads;
mod topic;

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, TopicId};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_registry::validation::{named_subject, validates_against};
use caudal_broker_registry::{Caller, State};
pub use caudal_broker_registry::{LATEST, Stored, View};
use caudal_broker_state::{RegistrySettings, SCHEMA_SUBJECT, Topic};
use caudal_proto::v1;
use caudal_schema::{Schema, SchemaId};

pub use self::threads::Work;
pub use self::topic::{RecordReader, SubjectWriter, TopicWriters};
use crate::errors::{Failed, Refusal};
use crate::{Boxed, RequestContext};

pub(crate) const LOG: PartitionId = PartitionId { topic: TopicId::SCHEMAS, partition: 0 };

pub(crate) type Snapshot = Arc<State>;

impl Caller for RequestContext {
    fn time_ms(&self) -> i64 {
        self.clock.now().wall_ms
    }

    fn may(&self, right: Right<'_>) -> bool {
        self.security.may(&self.caller, right)
    }

    fn require(&self, right: Right<'_>) -> Result<(), Refusal> {
        self.check(right).map(drop)
    }

    fn require_producer(&self) -> Result<(), Refusal> {
        self.on_producer().map(drop)
    }

    fn settings(&self) -> RegistrySettings {
        self.about.registry
    }

    /// Another team's topic does not count, or anyone who may read a subject could restrict its changes.
    fn is_read_by_position(&self, subject: &str) -> bool {
        let reads = |topic: &Topic| !topic.config.validation.is_json && named_subject(topic) == Some(subject);
        let is_visible = |topic: &Topic| self.may(Right::topic(Operation::Describe, &topic.name));
        self.views
            .catalog()
            .topics()
            .any(|topic| topic.config.validation.is_bound && reads(topic) && is_visible(topic))
    }

    /// Here too, only the caller's topics count. Whoever may write to a topic may describe it.
    fn is_validated_against(&self, subject: &str) -> bool {
        let is_visible = |topic: &Topic| self.may(Right::topic(Operation::Describe, &topic.name));
        self.views.catalog().topics().any(|topic| validates_against(topic, subject) && is_visible(topic))
    }
}

impl RequestContext {
    /// Whether the registry has ever been written, as far as this broker knows.
    pub fn has_schemas(&self) -> bool {
        self.views.topic_by_id(TopicId::SCHEMAS).is_some()
    }

    /// Runs `read` on one of the registry's threads. It sees every change that was acknowledged before the call, unless it only needs a
    /// schema whose `id` this broker already knows.
    ///
    /// # Errors
    /// Those of `read`, or the registry has no quorum.
    pub async fn read_schemas<T: Send + 'static>(
        &self,
        work: Work,
        id: Option<SchemaId>,
        read: impl FnOnce(&View<'_>) -> Result<T, Refusal> + Send + 'static,
    ) -> Result<T, Failed> {
        let (state, context) = (self.schemas_with(id).await?, self.clone());
        Ok(self
            .on_registry_thread(work, move |is_cancelled| read(&context.view(&state).until(is_cancelled)))
            .await??)
    }

    fn schemas_with(&self, id: Option<SchemaId>) -> Boxed<'_, Result<Snapshot, Refusal>> {
        Box::pin(async move {
            let is_known = |state: &Snapshot| {
                id.and_then(|id| state.id_of(id))
                    .is_some_and(|id| self.view(state).uses(id, true).next().is_some())
            };
            match self.schema_snapshot().filter(is_known) {
                Some(state) => Ok(state),
                None => self.current_schemas().await,
            }
        })
    }

    fn view<'a>(&'a self, state: &'a State) -> View<'a> {
        View::new(state, self.views.catalog().schema_id_floor(), self)
    }

    pub(crate) fn may_read_subject(&self, subject: &str) -> bool {
        self.view(&State::default()).may_read(subject)
    }

    /// A topic's `schema.subject` lets its users try values against that subject. Kafka's `AlterConfigs` repeats every setting, so
    /// only a new value needs the permission.
    pub(crate) fn check_named_subject(
        &self,
        topic: &str,
        settings: &BTreeMap<String, String>,
    ) -> Result<(), Refusal> {
        let Some(subject) = settings.get(SCHEMA_SUBJECT).map(|value| value.trim()) else { return Ok(()) };
        match self.views.topic_by_name(topic) {
            Some(topic) if named_subject(&topic) == Some(subject) => Ok(()),
            _ => self.view(&State::default()).require_read(subject),
        }
    }

    /// Whether the caller may add a version to an existing subject.
    pub async fn may_add_version(&self, subject: String) -> Result<bool, Failed> {
        self.read_schemas(Work::Read, None, move |view| Ok(view.may_add_version(&subject))).await
    }

    pub async fn list_subjects(
        &self,
        request: v1::ListSubjectsRequest,
    ) -> Result<v1::ListSubjectsResponse, Failed> {
        self.read_schemas(Work::Read, None, move |view| view.list(&request)).await
    }

    pub async fn get_schema(&self, request: v1::GetSchemaRequest) -> Result<v1::GetSchemaResponse, Failed> {
        self.read_schemas(Work::Read, View::requested_id(&request), move |view| view.get(&request)).await
    }

    /// Like [`RequestContext::get_schema`], but returns the id and the parsed schema.
    pub async fn parsed_schema(&self, request: v1::GetSchemaRequest) -> Result<(i32, Arc<Schema>), Failed> {
        let state = self.schemas_with(View::requested_id(&request)).await?;
        let id = self.view(&state).find(&request)?.0.id;
        Ok((
            id,
            self.on_registry_thread(Work::Read, move |_| state.parsed(id)).await?.map_err(Refusal::from)?,
        ))
    }

    pub async fn check_schema(
        &self,
        request: v1::CheckSchemaRequest,
    ) -> Result<v1::CheckSchemaResponse, Failed> {
        self.read_schemas(Work::Check, None, move |view| view.check(&request)).await
    }

    pub async fn export_schemas(
        &self,
        request: v1::ExportSchemasRequest,
    ) -> Result<v1::ExportSchemasResponse, Failed> {
        self.read_schemas(Work::Read, None, move |view| Ok(view.export(request.from_id))).await
    }
}
