//! Reads and changes the annotations of topics. The controller decides a change, whichever broker receives it.

use std::collections::{BTreeSet, HashMap};

use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::{AnnotationChange, Annotations, Reply, Request};
use caudal_proto::{methods, v1};

use super::control;
use crate::access::Needs;
use crate::errors::{Failed, check_count, mismatched_reply};
use crate::limits::TOPICS_PER_REQUEST_MAX;
use crate::remote::decode;
use crate::topics::locate;
use crate::{Boxed, RequestContext};

impl RequestContext {
    /// The topics that have annotations: among those named, or else among all that the caller may describe.
    ///
    /// # Errors
    /// A named topic does not exist, or the caller may not describe it.
    pub fn topic_annotations(&self, names: &[String]) -> Result<v1::GetTopicAnnotationsResponse, Refusal> {
        check_count("names", names.len(), TOPICS_PER_REQUEST_MAX)?;
        let context = self.needing(Needs::Topic(Operation::Describe));
        let named = BTreeSet::from_iter(names).into_iter().map(|name| context.topic_by_name(name));
        let topics =
            if names.is_empty() { context.topics(false) } else { named.collect::<Result<_, _>>()? };
        let topics = topics.iter().filter(|topic| !topic.annotations.is_empty());
        let topics = topics.map(|topic| v1::TopicAnnotations {
            name: topic.name.to_string(),
            annotations: message(&topic.annotations),
        });
        Ok(v1::GetTopicAnnotationsResponse { topics: topics.collect() })
    }

    /// Sets annotations if the expected ones match, and waits until the live brokers have the result.
    ///
    /// # Errors
    /// The caller may not alter the topic's configuration, a limit is exceeded, or there is no controller.
    pub fn annotate_topic(
        &self,
        request: v1::AnnotateTopicRequest,
    ) -> Boxed<'_, Result<v1::AnnotateTopicResponse, Failed>> {
        Box::pin(async move {
            let context = &self.needing(Needs::Topic(Operation::AlterConfigs));
            let allowed = context.on_topic(&request.name)?;
            let mut call = methods::ANNOTATE_TOPIC.call(request.clone());
            // A repeated comparison would fail because of its own change.
            call.is_repeatable = request.expected.is_empty();
            if let Some(response) = context.forward_call(PartitionId::CONTROL, call).await? {
                return decode(response);
            }
            let v1::AnnotateTopicRequest { name, topic_id, set, expected } = request;
            let topic = context.topic_by_name(&name)?;
            let id = topic.id;
            context.check_topic_id(Some(id))?;
            if !topic_id.is_empty() && topic_id != locate::topic_id(id) {
                context.with_topic_id(&name, &topic_id)?.check_topic_id(Some(id))?;
            }
            let (set, expected): (Annotations, _) =
                (set.into_iter().collect(), expected.into_iter().collect());
            let limit = Some(context.views.catalog().annotation_limit(&topic, &set, context.about.budgets));
            let request = Request::Annotate(Box::new(AnnotationChange { id, name, set, expected, limit }));
            let Reply::Annotated(result) = control::decide(context, allowed, request).await? else {
                return Err(mismatched_reply().into());
            };
            let result = result?;
            control::wait_for_brokers(context, result.revision).await;
            Ok(v1::AnnotateTopicResponse {
                applied: result.applied,
                annotations: message(&result.annotations),
            })
        })
    }

    /// As [`RequestContext::annotate_topic`], for the annotations in which a listener keeps its own state. The permission that the
    /// request needs on the topic is sufficient. `change` is for the audit trail, if the caller asked for one.
    ///
    /// # Errors
    /// As [`RequestContext::annotate_topic`].
    pub fn annotate_for_listener(
        &self,
        request: v1::AnnotateTopicRequest,
        change: Option<String>,
    ) -> Boxed<'_, Result<v1::AnnotateTopicResponse, Failed>> {
        Box::pin(async move {
            self.on_topic(&request.name)?;
            let annotating = self.audited(|context| async move {
                let response = context.as_broker().annotate_topic(request).await;
                Ok((change.filter(|_| response.as_ref().is_ok_and(|it| it.applied)), response))
            });
            annotating.await?
        })
    }

    /// Sets the first annotations of a topic that the caller has just created. The permission to create it is sufficient.
    ///
    /// # Errors
    /// The topic existed before; otherwise as [`RequestContext::annotate_topic`].
    pub async fn annotate_created_topic(
        &self,
        created: &v1::CreateTopicResult,
        set: HashMap<String, String>,
    ) -> Result<(), Failed> {
        let (name, topic_id) = (created.name.clone(), created.topic_id.clone());
        self.check(Right::topic(Operation::Create, &name))?;
        if created.existed || topic_id.is_empty() {
            return Err(Refusal::TopicExists { name }.into());
        }
        let request = v1::AnnotateTopicRequest { name, topic_id, set, ..Default::default() };
        self.as_broker().annotate_topic(request).await.map(drop)
    }
}

fn message(annotations: &Annotations) -> HashMap<String, String> {
    annotations.clone().into_iter().collect()
}
