//! Resolves subscriptions to the topics of the catalog that they name or match.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_base::ids::{NodeId, TopicId};
use caudal_broker_base::refusal::GroupRefusal;
use caudal_broker_base::rights::{Operation, Right};
use caudal_proto::name::TopicName;
use regex::bytes::{Regex, RegexBuilder};

use super::request::Subscription;
use crate::access::AUDIT_TOPIC;
use crate::catalog::Catalog;
use crate::limits::{
    GROUP_PARTITIONS_MAX, GROUP_PATTERN_BYTES_MAX, GROUP_PATTERN_COMPILED_BYTES_MAX,
    GROUP_SUBSCRIPTION_BYTES_MAX,
};
use crate::topic::{PartitionPlacement, Topic};

/// Characters of a name or pattern that a refusal repeats.
const TEXT_SHOWN: usize = 300;

/// The cost of compiling a pattern, in looked-up names.
const PATTERN_WORK: usize = 300;

/// The topics of subscriptions, as far as they are new to the group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resolution {
    /// The revision of the catalog that was used.
    pub revision: u64,
    /// Topics that are new to the group, or have changed.
    pub topics: Vec<ResolvedTopic>,
    /// The topics of each subscription, in order.
    pub subscriptions: Vec<(Arc<Subscription>, Vec<TopicId>)>,
}

/// A topic that members subscribe to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedTopic {
    /// Its id.
    pub id: TopicId,
    /// Its partitions, and their racks.
    pub shape: TopicShape,
}

/// What assignors need to know of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicShape {
    /// Its number of partitions.
    pub partitions: i32,
    /// The rack of each partition's preferred leader; empty if no broker has one.
    pub racks: Vec<Option<Arc<str>>>,
}

/// Resolves subscriptions against one catalog. Each pattern is matched once.
pub(super) struct Reader<'c> {
    catalog: &'c Catalog,
    /// The rack of each broker that has one.
    racks: BTreeMap<NodeId, Arc<str>>,
    matched: BTreeMap<Arc<str>, Vec<&'c Topic>>,
    /// The work done so far, in looked-up names.
    pub(super) work: usize,
}

impl<'c> Reader<'c> {
    pub(super) fn new(catalog: &'c Catalog) -> Reader<'c> {
        let racks = catalog.members().filter_map(|member| Some((member.id, member.rack.as_deref()?.into())));
        Reader { catalog, racks: racks.collect(), matched: BTreeMap::new(), work: 0 }
    }

    /// The topics of a subscription, without internal ones. Errors: its pattern cannot be used.
    pub(super) fn topics(&mut self, of: &Subscription) -> Result<BTreeMap<TopicId, &'c Topic>, GroupRefusal> {
        self.work += of.topics.len();
        let named = of.topics.iter().filter_map(|name| self.catalog.topic(name));
        let mut found: BTreeMap<TopicId, &Topic> = named.map(|topic| (topic.id, &**topic)).collect();
        if let Some(pattern) = &of.pattern {
            let access = self.catalog.access();
            let may_read = |topic: &&&Topic| {
                of.reader.is_none_or(|(user, host)| {
                    let right = Right::topic(Operation::Read, &topic.name);
                    access.user(user).is_some_and(|user| access.decide(user, Some(host), right).allows())
                })
            };
            // A pattern for all topics does not mean the audit trail.
            let matched = self.matched(pattern)?.iter().filter(|topic| *topic.name != *AUDIT_TOPIC);
            found.extend(matched.filter(may_read).map(|topic| (topic.id, *topic)));
        }
        found.retain(|_, topic| !topic.internal);
        Ok(found)
    }

    fn matched(&mut self, pattern: &Arc<str>) -> Result<&[&'c Topic], GroupRefusal> {
        if !self.matched.contains_key(pattern) {
            self.work += PATTERN_WORK + self.catalog.topics().len();
            let compiled = compile(pattern)?;
            let topics = self.catalog.topics().map(|topic| &**topic);
            let matched = topics.filter(|topic| compiled.is_match(topic.name.as_bytes())).collect();
            self.matched.insert(Arc::clone(pattern), matched);
        }
        Ok(self.matched.get(pattern).map_or(&[], Vec::as_slice))
    }

    /// What assignors need to know of a topic.
    pub(super) fn shape(&self, topic: &Topic) -> TopicShape {
        let leader = |placement: &PartitionPlacement| placement.wanted().first().map(|(node, _)| *node);
        let rack = |placement| leader(placement).and_then(|leader| self.racks.get(&leader).cloned());
        let racks = if self.racks.is_empty() { &[][..] } else { &topic.partitions };
        TopicShape { partitions: topic.partition_count(), racks: racks.iter().map(rack).collect() }
    }
}

/// The topics of new subscriptions, in order. Errors: a subscription is too long, has an invalid topic name or pattern, or all
/// together have too many partitions.
pub(super) fn resolve(
    subscriptions: &[Arc<Subscription>],
    catalog: &Catalog,
) -> Result<Resolution, GroupRefusal> {
    let mut reader = Reader::new(catalog);
    let (mut topics, mut resolved) = (BTreeMap::new(), Vec::with_capacity(subscriptions.len()));
    for subscription in subscriptions {
        check_names(subscription)?;
        let meant = reader.topics(subscription)?;
        resolved.push((Arc::clone(subscription), meant.keys().copied().collect()));
        topics.extend(meant);
    }
    check_partitions(topics.values().map(|topic| topic.partitions.len() as u64).sum())?;
    let shaped = |(id, topic): (&TopicId, &&Topic)| ResolvedTopic { id: *id, shape: reader.shape(topic) };
    Ok(Resolution {
        revision: catalog.revision(),
        topics: topics.iter().map(shaped).collect(),
        subscriptions: resolved,
    })
}

/// Errors: there are more than a group may have.
pub(super) fn check_partitions(partitions: u64) -> Result<(), GroupRefusal> {
    let limit = GROUP_PARTITIONS_MAX as u64;
    if partitions > limit {
        return Err(GroupRefusal::SubscriptionTooLarge { partitions, limit });
    }
    Ok(())
}

fn check_names(subscription: &Subscription) -> Result<(), GroupRefusal> {
    let bytes: usize = subscription.topics.iter().map(|topic| topic.len()).sum();
    if bytes > GROUP_SUBSCRIPTION_BYTES_MAX {
        let why =
            format!("the topic names total {bytes} bytes, but the limit is {GROUP_SUBSCRIPTION_BYTES_MAX}");
        return Err(GroupRefusal::Invalid { field: "subscription", why });
    }
    for name in &subscription.topics {
        TopicName::new(name).map_err(|error| GroupRefusal::Invalid {
            field: "subscription",
            why: format!("invalid topic name {:?}: {error}", shown(name)),
        })?;
    }
    Ok(())
}

/// The first characters of a text.
fn shown(text: &str) -> String {
    text.chars().take(TEXT_SHOWN).collect()
}

/// The whole name must match. Names are ASCII, and so are classes like `\w`, as in RE2.
fn compile(pattern: &str) -> Result<Regex, GroupRefusal> {
    let refused = |why: String| GroupRefusal::InvalidPattern { pattern: shown(pattern), why };
    if pattern.len() > GROUP_PATTERN_BYTES_MAX {
        return Err(refused(format!(
            "it is {} bytes long, but the limit is {GROUP_PATTERN_BYTES_MAX}",
            pattern.len()
        )));
    }
    let build = |text: &str| {
        let built = RegexBuilder::new(text)
            .unicode(false)
            .size_limit(GROUP_PATTERN_COMPILED_BYTES_MAX)
            .dfa_size_limit(GROUP_PATTERN_COMPILED_BYTES_MAX)
            .build();
        built.map_err(|error| refused(reason(&error)))
    };
    // Compiled without the parentheses first: a pattern that closes them itself must not pass.
    build(pattern)?;
    build(&format!(r"\A(?:{pattern})\z"))
}

/// What is wrong with a pattern, without the pattern itself.
fn reason(error: &regex::Error) -> String {
    if let regex::Error::CompiledTooBig(limit) = error {
        return format!("the compiled pattern exceeds the limit of {limit} bytes");
    }
    let text = error.to_string();
    let last = text.lines().last().unwrap_or_default();
    shown(last.strip_prefix("error: ").unwrap_or(last))
}
