//! Creates, alters and deletes single queues. `delays/` and `lifecycle.rs` combine these calls for a queue with a timer.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use caudal_broker_api::Boxed;
use caudal_broker_api::access::Needs;
use caudal_broker_api::errors::{Failed, check_count, invalid, shown};
use caudal_broker_api::topics::topic_ref;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_queues::settings::{check_key, keys};
use caudal_broker_queues::{self as state, Action, Configure, Definition, Request, Response};
use caudal_broker_state::Topic;
use caudal_proto::delay::{FORWARD_TO, waiting_topic};
use caudal_proto::v1::{self, Reason};

use super::coordinator::nonce;
use super::limits::{ANNOTATION_BYTES_MAX, PARTITIONS_MAX, PATIENCE};
use super::owner::{PARKED_OWNER, keep_blocked, sets_destination};
use crate::QueueContext;
use crate::forward::is_standby;
use crate::topic_needs::check_topics;

/// A new definition, on the basis of the revision in it.
struct Change<'a> {
    name: &'a str,
    definition: Definition,
    added: Vec<Arc<Topic>>,
    start: Option<&'a v1::QueuePosition>,
    /// Whether the caller needs the permissions of an owner.
    is_checked: bool,
    /// Whether it reproduces a queue of a backup or another cluster.
    is_copy: bool,
    validate_only: bool,
    /// For the audit trail.
    what: String,
}

/// What a change concerns. The values of annotations are left out, because a push endpoint can contain a secret.
fn audited<'a>(
    topics: impl IntoIterator<Item = &'a String>,
    settings: impl IntoIterator<Item = (&'a String, &'a String)>,
    keys: impl Iterator<Item = &'a String>,
) -> String {
    let (topics, keys) = (BTreeSet::from_iter(topics), BTreeSet::from_iter(keys));
    let [topics, keys] = [topics, keys].map(|names| shown(&format!("{names:?}")));
    format!("topics {topics}, keys {keys}, settings {:?}", BTreeMap::from_iter(settings))
}

pub(super) fn has_expected_annotations(definition: &Definition, request: &v1::AlterQueueRequest) -> bool {
    let value_of = |key: &String| definition.annotations.get(key).map_or("", String::as_str);
    request.expected_annotations.iter().all(|(key, expected)| value_of(key) == expected)
}

impl QueueContext {
    /// Checks the settings and the permissions for a new queue whose topics need not exist yet. The topics of the result have no ids.
    pub(super) fn plan_queue(&self, request: &v1::CreateQueueRequest) -> Result<Definition, Refusal> {
        self.on_queue(Operation::AlterConfigs, &request.queue)?;
        check_count("topics", request.topics.len(), PARTITIONS_MAX)?;
        let mut definition = Definition {
            settings: request.settings.clone().into_iter().collect(),
            annotations: request.annotations.clone().into_iter().collect(),
            share_group: request.share_group,
            owner: self.new_owner(&request.owner)?,
            ..Definition::default()
        };
        for topic in &request.topics {
            self.api.check(Right::topic(Operation::Read, topic))?;
            definition.topics.push(state::Topic { name: topic.clone(), ..Default::default() });
        }
        definition.rules = definition.resolve()?;

        if !definition.rules.dead_letter_topic.is_empty() {
            self.api.check(Right::topic(Operation::Write, &definition.rules.dead_letter_topic))?;
        }
        if let Some(target) = definition.forward_to() {
            let waiting = waiting_topic(&request.queue);
            self.api.check(Right::topic(Operation::Write, target))?;
            self.api.check(Right::topic(Operation::Write, &waiting))?;
            self.api.check(Right::topic(Operation::Delete, &waiting))?;
        }
        Ok(definition)
    }

    pub(crate) fn create_one_queue(
        &self,
        request: v1::CreateQueueRequest,
    ) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let request = keep_blocked(request);
            let v1::CreateQueueRequest { queue: ref name, share_group, validate_only, .. } = request;
            self.on_queue(Operation::AlterConfigs, name)?;
            if request.topics.is_empty() && !share_group {
                return Err(invalid("topics", "a queue needs at least one topic").into());
            }
            // A client that has yet to create the topics learns of any other problem first.
            if validate_only && request.settings.contains_key(FORWARD_TO) {
                self.plan_queue(&request)?;
            }
            let added = self.readable_topics(&request.topics).await?.into_iter().collect::<Result<_, _>>()?;
            let mut definition = self.definition_or_new(name, share_group).await?;
            let exists = || GroupRefusal::QueueExists { queue: name.clone() };
            if definition.revision != 0 {
                return Err(Refusal::from(exists()).into());
            }
            self.check_parked_owner(request.annotations.get(PARKED_OWNER))?;
            definition.owner = self.new_owner(&request.owner)?;
            definition.settings.extend(request.settings);
            definition.annotations.extend(request.annotations);
            self.check_new_target(name, &definition, None).await?;
            let subjects = audited(&request.topics, &definition.settings, definition.annotations.keys());
            let (start, what) = (request.start.as_ref(), format!("created queue {name:?}: {subjects}"));
            let is_copy = request.is_copy;
            let change =
                Change { name, definition, added, start, is_checked: true, is_copy, validate_only, what };
            self.configure(change).await?.ok_or_else(|| Refusal::from(exists()).into())
        })
    }

    pub(super) fn alter_one_queue(
        &self,
        request: v1::AlterQueueRequest,
    ) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let v1::AlterQueueRequest {
                queue: name, set, reset, annotations, add_topics, remove_topics, ..
            } = &request;
            let changed = set.len() + reset.len() + annotations.len() + add_topics.len();
            check_count("changes", changed + remove_topics.len(), PARTITIONS_MAX)?;
            let is_checked = changed > 0 || remove_topics.is_empty() || !request.owner.is_empty();
            if is_checked {
                self.on_queue(Operation::AlterConfigs, name)?;
            }
            for topic in remove_topics {
                self.on_queue(Operation::Delete, name)?;
                self.api.check(Right::topic(Operation::Read, topic))?;
            }
            reset.iter().try_for_each(|key| check_key(key))?;
            let added: Vec<_> =
                self.readable_topics(add_topics).await?.into_iter().collect::<Result<_, _>>()?;
            let subjects =
                audited(add_topics.iter().chain(remove_topics), set, annotations.keys().chain(reset));
            self.check_parked_owner(annotations.get(PARKED_OWNER))?;
            let has_new_owner = !request.owner.is_empty() || sets_destination(&request);
            let owner = has_new_owner.then(|| self.new_owner(&request.owner)).transpose()?;
            let removed: BTreeSet<&String> = remove_topics.iter().collect();
            loop {
                let mut definition = self.definition(name).await?;
                if !has_expected_annotations(&definition, &request) {
                    return Ok(self.shown_queue(name, &definition));
                }
                let before = definition.clone();
                definition.topics.retain(|topic| !removed.contains(&topic.name));
                definition.owner = owner.clone().unwrap_or(definition.owner);
                let target = definition.forward_to().map(str::to_owned);
                definition.settings.retain(|key, _| !reset.contains(key));
                definition.settings.extend(set.clone());
                definition.annotations.extend(annotations.clone());
                self.check_new_target(name, &definition, target.as_deref()).await?;
                let (added, what) = (added.clone(), format!("altered queue {name:?}: {subjects}"));
                let validate_only = request.validate_only;
                let is_copy = is_standby(&before);
                let change =
                    Change { name, definition, added, start: None, is_checked, is_copy, validate_only, what };
                if let Some(queue) = self.configure(change).await? {
                    if !validate_only {
                        self.unmark_inputs(name, &before, &|topic| removed.contains(topic)).await?;
                    }
                    return Ok(queue);
                }
            }
        })
    }

    /// Creates a share group if the name is free, and adds those of the topics that exist.
    ///
    /// # Errors
    /// The name is a consumer group's, or the caller lacks a permission.
    pub fn join_share_group<'a>(
        &'a self,
        name: &'a str,
        topics: &'a [String],
    ) -> Boxed<'a, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            self.on_queue(Operation::Read, name)?;
            let found = self.readable_topics(topics).await?.into_iter();
            let found = found.filter(|topic| !matches!(topic, Err(Refusal::UnknownTopic { .. })));
            let added: Vec<_> = found.collect::<Result<_, _>>()?;
            loop {
                let definition = self.definition_or_new(name, true).await?;
                if definition.revision != 0
                    && added.iter().all(|topic| definition.topic(topic.id.into()).is_some())
                {
                    return Ok(self.shown_queue(name, &definition));
                }
                if definition.has_delays() {
                    let why =
                        "a queue with delays gets further topics only from `caudal queue alter --add-topic`";
                    return Err(invalid("topics", why).into());
                }
                if !definition.share_group {
                    self.on_queue(Operation::AlterConfigs, name)?;
                }
                let (added, what) = (added.clone(), format!("subscribed share group {name:?} to new topics"));
                let change = Change {
                    name,
                    definition,
                    added,
                    start: None,
                    is_checked: false,
                    is_copy: false,
                    validate_only: false,
                    what,
                };
                if let Some(queue) = self.configure(change).await? {
                    return Ok(queue);
                }
            }
        })
    }

    pub(crate) fn delete_one_queue(
        &self,
        request: v1::DeleteQueueRequest,
    ) -> Boxed<'_, Result<v1::Queue, Failed>> {
        Box::pin(async move {
            let name = &request.queue;
            self.on_queue(Operation::Delete, name)?;
            let mut definition = self.definition(name).await?;
            let (queue, created_ms) = (self.shown_queue(name, &definition), definition.created_ms);
            // If the response is lost, the repetition finds no queue, or a new one that it must not delete.
            while !request.validate_only && definition.created_ms == created_ms {
                self.unmark_inputs(name, &definition, &|_| true).await?;
                let what = format!("deleted queue {name:?}");
                match self.change_queue(name, definition.revision, Action::Delete(()), what).await {
                    Ok(Response { definition: Some(newer), .. }) => definition = newer,
                    Err(failed) if failed.error().reason() != Reason::UnknownQueue => return Err(failed),
                    _ => break,
                }
            }
            Ok(queue)
        })
    }

    async fn definition_or_new(&self, name: &str, share_group: bool) -> Result<Definition, Failed> {
        Ok(self.find_queue(name).await?.unwrap_or_else(|| Definition {
            share_group,
            owner: self.api.stored_caller(),
            created_ms: self.now().wall_ms,
            ..Definition::default()
        }))
    }

    async fn readable_topics(&self, names: &[String]) -> Result<Vec<Result<Arc<Topic>, Refusal>>, Refusal> {
        check_count("topics", names.len(), PARTITIONS_MAX)?;
        let topics: Vec<_> = names.iter().map(|name| topic_ref(name)).collect();
        Ok(self.api.needing(Needs::Topic(Operation::Read)).wait_for_topics(&topics, PATIENCE).await)
    }

    /// `None` if somebody else has changed or created the queue meanwhile.
    async fn configure(&self, change: Change<'_>) -> Result<Option<v1::Queue>, Failed> {
        let Change { name, mut definition, mut added, .. } = change;
        let (before, has_records) = (definition.rules.clone(), !definition.topics.is_empty());
        let mut known: BTreeSet<_> = definition.topics.iter().map(|topic| topic.id).collect();
        added.retain(|topic| known.insert(topic.id.into()));
        let names: BTreeSet<&str> = added.iter().map(|topic| &*topic.name).collect();
        definition.topics.retain(|deleted| !names.contains(&*deleted.name));
        definition
            .topics
            .extend(added.iter().map(|it| state::Topic { id: it.id.into(), name: it.name.to_string() }));
        definition.annotations.retain(|_, value| !value.is_empty());
        definition.rules = definition.resolve()?;
        self.check_size(&definition, !added.is_empty())?;
        let rules = &definition.rules;
        // Creating such a queue again, with another filter, would give up its waiting records.
        let holds_records = definition.has_delays() || definition.forward_to().is_some();
        let fixed = [
            (keys::ORDER, rules.ordered != before.ordered),
            (keys::FILTER, rules.filter != before.filter && !holds_records),
        ];
        if let Some((key, _)) = fixed.iter().find(|(_, is_changed)| has_records && *is_changed) {
            return Err(definition
                .invalid(key, "this setting cannot be changed: create another queue")
                .into());
        }
        let has_new_target = rules.dead_letter_topic != before.dead_letter_topic;
        if has_new_target
            && !definition.settings.contains_key(keys::DEAD_LETTER_TOPIC)
            && definition.keeps_jobs(name)
            && !change.is_copy
        {
            let why = "without it, the queue would drop failed jobs: pass --drop-failed, or set it to an empty value";
            return Err(definition.invalid(keys::DEAD_LETTER_TOPIC, why).into());
        }
        if change.is_checked {
            self.check_caller(name, &definition, has_new_target).await?;
        }

        let mut new_topics = added.clone();
        new_topics
            .extend(self.api.views().topic_by_name(&rules.dead_letter_topic).filter(|_| has_new_target));
        self.check_forwarding(name, &definition, &added)?;
        check_topics(name, &definition, &new_topics, change.is_copy)?;
        let positions = self.start_positions(name, &definition, &added, change.start).await?;
        if change.validate_only {
            return Ok(Some(self.shown_queue(name, &definition)));
        }
        let revision = definition.revision;
        let what = format!("{}, owner {:?}", change.what, self.owner_name(&definition.owner));
        let action = Action::Configure(Box::new(Configure { definition, positions }));
        match self.change_queue(name, revision, action, what).await {
            Ok(Response { outdated: false, definition: Some(new), .. }) => {
                Ok(Some(self.shown_queue(name, &new)))
            }
            Err(failed) if failed.error().reason() != Reason::QueueExists => Err(failed),
            _ => Ok(None),
        }
    }

    fn check_size(&self, definition: &Definition, grows: bool) -> Result<(), Refusal> {
        let bytes: usize = definition.annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > ANNOTATION_BYTES_MAX {
            return Err(invalid(
                "annotations",
                format!("{bytes} bytes exceed the limit of {ANNOTATION_BYTES_MAX}"),
            ));
        }
        let partitions: usize = self.live_topics(definition).iter().map(|topic| topic.partitions.len()).sum();
        if grows && partitions > PARTITIONS_MAX {
            let (partitions, limit) = (partitions as u64, PARTITIONS_MAX as u64);
            return Err(GroupRefusal::SubscriptionTooLarge { partitions, limit }.into());
        }
        Ok(())
    }

    /// A change affects which records go where, so its caller must be allowed to read them and to write them there.
    async fn check_caller(
        &self,
        name: &str,
        definition: &Definition,
        has_new_target: bool,
    ) -> Result<(), Refusal> {
        self.check_reader(name, definition)?;
        let target = &definition.rules.dead_letter_topic;
        if target.is_empty() {
            return Ok(());
        }
        let writer = self.api.needing(Needs::Topic(Operation::Write));
        match writer.wait_for_topics(&[topic_ref(target)], PATIENCE).await.remove(0) {
            Err(Refusal::UnknownTopic { .. }) if !has_new_target => Ok(()),
            found => found.map(drop),
        }
    }

    /// Makes a change, and records it in the audit trail even if the client goes away.
    pub(super) async fn change_queue(
        &self,
        name: &str,
        revision: u64,
        action: Action,
        what: String,
    ) -> Result<Response, Failed> {
        let request = Request { revision, nonce: nonce(), ..Request::new(name, action) };
        let context = self.clone();
        self.api
            .audited(async move {
                let response = context.at_coordinator(request).await;
                Ok((response.as_ref().is_ok_and(|response| !response.outdated).then_some(what), response))
            })
            .await?
    }
}
