//! Topic annotations: named values that listeners and applications store with a topic. They do not affect its records.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::TopicId;
use caudal_broker_base::refusal::Refusal;

use super::{Catalog, Delta};
use crate::Budgets;
use crate::command::Command;
use crate::limits::{
    ANNOTATION_FIRST_STATE_BYTES, ANNOTATION_NAME_BYTES_MAX, ANNOTATION_OVERHEAD_BYTES,
    ANNOTATIONS_BYTES_CEILING, ANNOTATIONS_BYTES_MAX, TOPIC_ANNOTATIONS_BYTES_MAX,
};
use crate::request::{Answered, Plan, Reply};
use crate::topic::Topic;

pub type Annotations = BTreeMap<String, String>;

/// Annotations that a running stream or standby must be able to update. They may use the reserve.
const STATE: [&str; 4] =
    ["kinesis.shards", "kinesis.consumers", "caudal.migrate.status", "caudal.migrate.users"];

/// A compare-and-set. In both maps, an empty value stands for an absent annotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnotationChange {
    pub id: TopicId,
    /// The topic's name, for errors and the audit trail.
    pub name: String,
    pub set: Annotations,
    pub expected: Annotations,
    /// The size to which this change may grow all annotations; `None` for [`ANNOTATIONS_BYTES_MAX`].
    pub limit: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Annotated {
    /// False if an expected value differed, so that nothing was set.
    pub applied: bool,
    pub annotations: Arc<Annotations>,
    /// A revision of the catalog that has these annotations.
    pub revision: u64,
}

/// The size that counts towards the limits.
pub(super) fn size(annotations: &Annotations) -> u64 {
    annotations
        .iter()
        .map(|(name, value)| (name.len() + value.len()) as u64 + ANNOTATION_OVERHEAD_BYTES)
        .sum()
}

impl Catalog {
    /// The limit of a change that sets these annotations.
    pub fn annotation_limit(&self, topic: &Topic, set: &Annotations, budgets: Budgets) -> u64 {
        let is_state = |(name, value): (&String, &String)| {
            STATE.contains(&name.as_str())
                && (topic.annotations.contains_key(name) || value.len() <= ANNOTATION_FIRST_STATE_BYTES)
        };
        if set.iter().all(is_state) { ANNOTATIONS_BYTES_CEILING } else { budgets.annotation_bytes }
    }

    /// A comparison that fails here is still proposed, because commands that are not applied yet may change its result.
    pub(super) fn plan_annotation(&self, change: AnnotationChange) -> Plan {
        match self.annotated(&change) {
            Ok(_) if !change.set.is_empty() => {
                Plan::Propose { command: Command::Annotate(Box::new(change)), answered: Answered::default() }
            }
            result => Plan::Answer(Reply::Annotated(result)),
        }
    }

    pub(super) fn annotate(
        &mut self,
        change: &AnnotationChange,
        deltas: &mut Vec<Delta>,
    ) -> Result<Annotated, Refusal> {
        let (topic, mut result) = (self.still(&change.name, change.id)?, self.annotated(change)?);
        if result.annotations != topic.annotations {
            let topic =
                Arc::new(Topic { annotations: Arc::clone(&result.annotations), ..Topic::clone(&topic) });
            self.put(Arc::clone(&topic));
            deltas.push(Delta::Configured(topic));
            result.revision += 1;
        }
        Ok(result)
    }

    fn annotated(&self, change: &AnnotationChange) -> Result<Annotated, Refusal> {
        let before = Arc::clone(&self.still(&change.name, change.id)?.annotations);
        check(&change.set)?;
        check(&change.expected)?;
        if change.expected.iter().any(|(name, value)| before.get(name).map_or("", String::as_str) != value) {
            return Ok(Annotated { applied: false, annotations: before, revision: self.revision });
        }
        let mut after = Annotations::clone(&before);
        after.extend(change.set.clone());
        after.retain(|_, value| !value.is_empty());
        check(&after)?;
        let (added, limit) =
            (size(&after).saturating_sub(size(&before)), change.limit.unwrap_or(ANNOTATIONS_BYTES_MAX));
        if added > 0 && self.annotation_bytes + added > limit {
            return Err(invalid(format!(
                "the annotations of all topics would exceed {limit} bytes: remove some, delete unused topics, or \
                 raise max_annotation_bytes"
            )));
        }
        Ok(Annotated { applied: true, annotations: Arc::new(after), revision: self.revision })
    }
}

pub(super) fn check(annotations: &Annotations) -> Result<(), Refusal> {
    if annotations.keys().any(|name| !(1..=ANNOTATION_NAME_BYTES_MAX).contains(&name.len())) {
        return Err(invalid(format!("a name must be 1 to {ANNOTATION_NAME_BYTES_MAX} bytes long")));
    }
    match size(annotations) {
        ..=TOPIC_ANNOTATIONS_BYTES_MAX => Ok(()),
        bytes => Err(invalid(format!(
            "{bytes} bytes exceed the limit of {TOPIC_ANNOTATIONS_BYTES_MAX} per topic: remove or shorten some"
        ))),
    }
}

fn invalid(why: String) -> Refusal {
    Refusal::InvalidArgument { field: "annotations".to_owned(), why }
}
