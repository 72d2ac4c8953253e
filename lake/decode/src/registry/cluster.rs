//! The cluster's own registry. A topic uses it only if it has a subject there, because otherwise the ids in its records
//! probably belong to another registry.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use caudal_client::administration::schemas::{ResolvedSchema, SchemaVersion};
use caudal_client::{Client, Error, ErrorKind};
use caudal_schema::SchemaId;

use super::retries::{Outage, Retries};
use super::{Registry, Source};
use crate::limits::BOUND_VERSIONS_MAX;

/// What is known about a topic.
#[derive(Debug, Default)]
struct State {
    /// The subject of binary values that have no schema id.
    bound: Option<String>,
    /// Whether the broker checks the ids of keys, and of values. It does so under any subject name strategy.
    validates: [bool; 2],
    /// Whether keys, and values, have been found to have a subject.
    has_subject: [bool; 2],
    decodes_keys: bool,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Part {
    Key,
    Value,
}

const PARTS: [&str; 2] = ["key", "value"];

/// The subject to which a topic is bound, and its schemas in the order in which they are tried.
#[derive(Debug)]
pub(crate) struct Binding {
    pub(crate) subject: String,
    pub(crate) ids: Vec<i32>,
}

/// One topic's use of the cluster's registry. Requests wait for as long as it is unavailable.
#[derive(Debug, Clone)]
pub(crate) struct TopicSubjects {
    pub(crate) registry: Registry,
    client: Client,
    topic: String,
    state: Arc<Mutex<State>>,
}

impl TopicSubjects {
    pub(crate) fn new(client: &Client, topic: &str) -> TopicSubjects {
        let registry = Registry::of(Source::Cluster(client.clone()));
        TopicSubjects { registry, client: client.clone(), topic: topic.to_owned(), state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the topic's settings, and decides whether keys are decoded from now on.
    pub(crate) async fn prepare(&self, has_keys: bool) {
        self.read_settings().await;
        let decodes_keys = has_keys && self.has_subject(Part::Key).await;
        self.state().decodes_keys = decodes_keys;
    }

    pub(crate) fn decodes_keys(&self) -> bool {
        self.state().decodes_keys
    }

    pub(crate) fn is_bound(&self) -> bool {
        self.state().bound.is_some()
    }

    pub(crate) async fn read_settings(&self) {
        let describe = || async {
            let mut topics = self.client.admin().describe_topics(&[&self.topic]).await?;
            topics.pop().expect("invariant: one result for each topic").1
        };
        // The last records of a deleted topic are decoded with its last settings.
        let Some(topic) = persist(&self.registry.outage, &[ErrorKind::NotFound], describe).await else {
            return;
        };
        let configs = &topic.configs;
        let setting = |key: &str| configs.iter().find(|it| it.key == key).map_or("", |it| it.value.as_str());
        let is =
            |key: &str, values: &[&str]| values.iter().any(|value| setting(key).eq_ignore_ascii_case(value));
        let subject = setting("schema.subject");
        let mut state = self.state();
        state.bound = (!subject.is_empty() && !is("schema.encoding", &["json"])).then(|| subject.to_owned());
        state.validates = PARTS.map(|part| {
            is(&format!("schema.validation.{part}"), &["id", "full"])
                || is(&format!("confluent.{part}.schema.validation"), &["true"])
        });
    }

    /// Only a positive result is remembered.
    pub(crate) async fn has_subject(&self, part: Part) -> bool {
        let at = part as usize;
        if self.state().has_subject[at] || self.state().validates[at] {
            return true;
        }
        let exists = !self.versions(&format!("{}-{}", self.topic, PARTS[at])).await.is_empty();
        self.state().has_subject[at] = exists;
        exists
    }

    /// The current binding.
    pub(crate) async fn binding(&self) -> Option<Binding> {
        self.read_settings().await;
        let subject = self.state().bound.clone()?;
        let mut versions = self.versions(&subject).await;
        versions.sort_by_key(|version| (version.deleted, -version.version));
        Some(Binding {
            subject,
            ids: versions.iter().take(BOUND_VERSIONS_MAX).map(|version| version.id).collect(),
        })
    }

    /// Including soft-deleted versions, whose records remain.
    async fn versions(&self, subject: &str) -> Vec<SchemaVersion> {
        let schemas = self.client.schemas().including_deleted();
        let list = persist(&self.registry.outage, &[ErrorKind::NotFound], || schemas.subject(subject)).await;
        list.into_iter().flat_map(|list| list.subjects).flat_map(|subject| subject.versions).collect()
    }
}

pub(super) async fn lookup(client: &Client, id: SchemaId, outage: &Outage) -> Option<ResolvedSchema> {
    let request = || async {
        match id {
            SchemaId::Number(number) => client.schemas().by_id(number).await,
            SchemaId::Guid(guid) => client.schemas().by_guid(guid).await,
        }
    };
    persist(outage, &[ErrorKind::NotFound], request).await
}

/// Repeats a request until it succeeds, or fails in one of the ways that mean that there is no such thing.
async fn persist<T, F>(outage: &Outage, absent: &[ErrorKind], request: impl Fn() -> F) -> Option<T>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut retries = Retries::new(outage);
    loop {
        let error = match Box::pin(request()).await {
            Ok(response) => return Some(response),
            Err(error) if absent.contains(&error.kind()) && !error.is_retriable() => return None,
            Err(error) => error,
        };
        retries
            .wait(format!("the schema registry of the cluster: {error}"), error.kind() == ErrorKind::Denied)
            .await;
    }
}
