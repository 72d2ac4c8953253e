//! `ShareGroupHeartbeat`: every member is assigned all partitions of its topics.
//!
//! A member's epoch is a hash of its subscription and assignment. So a new coordinator can tell from a heartbeat alone whether
//! the member is up to date, and the member keeps its records through a failover. Clients that rejoin discard them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::errors::check_count;
use caudal_broker_api::topics::Topic;
use caudal_kafka::messages::consumer_group_heartbeat::{self, Assignment};
use caudal_kafka::messages::share_group_heartbeat::{Request, Response};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::name::TopicName;
use caudal_proto::v1;

use super::error::split;
use super::members::Member;
use super::{ShareError, check_coordinator, check_member_id, now_ms};
use crate::Kafka;
use crate::groups::members::client_name;
use crate::limits::{CLIENT_CHARS_MAX, SHARE_HEARTBEAT_MS, TOPICS_PER_REQUEST_MAX};

const JOIN: i32 = 0;
const LEAVE: i32 = -1;

/// The first byte of an epoch must be zero, or librdkafka 2.16 takes it for a part of the member id before it. Release 0.3.0
/// used 31 bits of the same hash, so its members are recognized too.
const EPOCH_MASK: i32 = 0x00ff_ffff;

pub(crate) async fn heartbeat(kafka: &Kafka, header: &RequestHeader, request: Request) -> Response {
    let (response, error_code, error_message) = split(handle(kafka, header, &request).await);
    Response { error_code, error_message, ..response }
}

async fn handle(kafka: &Kafka, header: &RequestHeader, request: &Request) -> Result<Response, ShareError> {
    let (context, members) = (&kafka.context, &kafka.share_groups.members);
    let (group, id, previous_epoch) = (&*request.group_id, &*request.member_id, request.member_epoch);
    check_coordinator(kafka, group)?;
    check_member_id(id)?;
    let member_id = Some(request.member_id.clone());
    let names = request.subscribed_topic_names.as_deref();
    let queue = match previous_epoch {
        LEAVE => {
            members.remove(group, id, now_ms(kafka));
            return Ok(Response { member_id, member_epoch: LEAVE, ..Response::default() });
        }
        ..LEAVE => return Err(ShareError::invalid("the member epoch must be at least -1")),
        JOIN if names.is_none_or(<[_]>::is_empty) => {
            return Err(ShareError::invalid("a member must subscribe to a topic when it joins"));
        }
        JOIN => v1::Queue::default(),
        _ => kafka.queues().queue(group).await?,
    };
    let known = members.get(group, id, now_ms(kafka));
    let topics = match (names, &known) {
        (Some(names), _) => subscription(names)?,
        (None, Some(known)) if [known.epoch, known.previous_epoch].contains(&previous_epoch) => {
            known.topics.clone()
        }
        (None, _) => recover_subscription(context, &queue, previous_epoch)?,
    };
    for topic in &topics {
        context.check(Right::topic(Operation::Read, topic))?;
    }
    kafka.queues().note_share_subscription(&queue, &topics);
    let mut assigned = existing(context, &topics);
    if previous_epoch == JOIN || !assigned.iter().all(is_in(&queue)) {
        // The start offsets are stored before the member learns of the partitions.
        let queue = kafka.queues().join_share_group(group, &topics).await?;
        assigned.retain(is_in(&queue));
    }
    let epoch = epoch_of(&topics, &assigned);
    let rack = request.rack_id.as_ref().map(|rack| rack.chars().take(CLIENT_CHARS_MAX).collect());
    let rack = rack.or_else(|| known?.rack.clone());
    let (client, address) = (client_name(header), context.address());
    let member = Member { id: id.to_owned(), epoch, previous_epoch, rack, client, address, topics };
    members.put(group, member, &kafka.share_groups.budget, now_ms(kafka))?;
    Ok(Response {
        member_id,
        member_epoch: epoch,
        heartbeat_interval_ms: SHARE_HEARTBEAT_MS.into(),
        assignment: (names.is_some() || epoch != previous_epoch).then(|| assignment(&assigned)),
        ..Response::default()
    })
}

/// An invalid name is ignored, like that of a missing topic.
fn subscription(names: &[ByteString]) -> Result<Vec<String>, ShareError> {
    check_count("subscribed_topic_names", names.len(), TOPICS_PER_REQUEST_MAX)?;
    let valid: BTreeSet<_> = names.iter().filter(|name| TopicName::new(name).is_ok()).collect();
    Ok(valid.into_iter().map(ToString::to_string).collect())
}

/// The subscription of a member that joined at another coordinator and does not repeat it: all topics of the queue, or one.
fn recover_subscription(
    context: &RequestContext,
    queue: &v1::Queue,
    epoch: i32,
) -> Result<Vec<String>, ShareError> {
    let mut all: Vec<String> =
        queue.topics.iter().filter(|topic| !topic.deleted).map(|topic| topic.topic.clone()).collect();
    all.sort();
    let mut candidates = [&all[..]].into_iter().chain(all.chunks(1));
    let found = candidates.find(|topics| epoch_of(topics, &existing(context, topics)) == epoch & EPOCH_MASK);
    found.map(<[_]>::to_vec).ok_or_else(|| {
        ShareError::new(ErrorCode::UNKNOWN_MEMBER_ID, "the coordinator does not know this member; join again")
    })
}

/// The topics with these names that exist, and on which the caller has the request's permission.
pub(super) fn existing(context: &RequestContext, names: &[String]) -> Vec<Arc<Topic>> {
    let visible = names.iter().filter(|name| context.shows_topic(name));
    visible.filter_map(|name| context.topic_by_id(context.topic_id(name)?).ok()).collect()
}

pub(super) fn is_in(queue: &v1::Queue) -> impl Fn(&Arc<Topic>) -> bool {
    let ids: BTreeSet<&[u8]> = queue.topics.iter().map(|topic| &*topic.topic_id).collect();
    move |topic| ids.contains(&topic.id.0.as_bytes()[..])
}

pub(super) fn partitions(topic: &Topic) -> Vec<i32> {
    (0..).take(topic.partitions.len()).collect()
}

/// Positive. If another release computes a different hash, a member only gets its assignment again or rejoins.
fn epoch_of(subscription: &[String], assigned: &[Arc<Topic>]) -> i32 {
    let counts: BTreeMap<_, _> = assigned.iter().map(|topic| (topic.id.0, topic.partitions.len())).collect();
    let mut hasher = DefaultHasher::new();
    (subscription, counts).hash(&mut hasher);
    (i32::try_from(hasher.finish() >> 33).unwrap_or(i32::MAX) & EPOCH_MASK).max(1)
}

fn assignment(topics: &[Arc<Topic>]) -> Assignment {
    let whole = |topic: &Arc<Topic>| consumer_group_heartbeat::Topic {
        topic_id: topic.id.0,
        partitions: partitions(topic),
    };
    Assignment { topic_partitions: topics.iter().map(whole).collect() }
}
