//! Decodes the subscriptions and assignments of classic consumers, which their coordinator keeps as opaque bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::PartitionId;
use caudal_broker_base::refusal::GroupRefusal;
use caudal_kafka::messages::consumer_protocol::{self, Assignment, Topic};
use caudal_proto::name::TopicName;

use crate::{
    CONSUMER, Catalog, ConsumerMetadata, Conversion, ConvertedMember, GroupDescription, GroupKind,
    MemberDescription, Subscription,
};

/// Which topics the members of a classic group subscribe to, and which partitions each one has.
///
/// # Errors
/// They are no consumers, or their assignor tells them more than their partitions.
pub fn conversion(catalog: &Catalog, group: GroupDescription) -> Result<Conversion, GroupRefusal> {
    let name = group.summary.group;
    let refuse = |why: String| GroupRefusal::Inconsistent { group: name.to_string(), why };
    if *group.summary.protocol_type != *CONSUMER {
        return Err(refuse(format!(
            "the group's protocol type is {:?}, which does not assign partitions",
            group.summary.protocol_type
        )));
    }
    let mut places: BTreeMap<_, usize> = BTreeMap::new();
    let mut members = Vec::with_capacity(group.members.len());
    for MemberDescription { member, metadata, assignment, subscription, assigned, releasing, .. } in
        group.members
    {
        let next = places.len();
        if metadata.is_empty() && !subscription.topics.is_empty() {
            // The coordinator assigned its partitions, and it has not joined the new protocol yet.
            let subscription = *places.entry(subscription.topics).or_insert(next);
            let partitions = assigned.into_iter().chain(releasing).collect();
            members.push(ConvertedMember { member, subscription, partitions });
            continue;
        }
        let Some(mut reads) = consumer_metadata(catalog, metadata) else {
            return Err(refuse(format!("cannot decode the subscription of member {member}")));
        };
        let Some(mut partitions) = given(catalog, assignment) else {
            let why = "sends custom data with its assignments: stop the existing members before others join";
            return Err(refuse(format!("the group's assignor {:?} {why}", group.assignor)));
        };
        // It may still read partitions that this assignment takes from it.
        partitions.extend(reads.owned);
        partitions.sort_unstable();
        partitions.dedup();
        reads.subscription.topics.retain(|topic| TopicName::new(topic).is_ok());
        let subscription = *places.entry(reads.subscription.topics).or_insert(next);
        members.push(ConvertedMember { member, subscription, partitions });
    }
    let mut subscriptions: Vec<_> = places.into_iter().map(|(topics, place)| (place, topics)).collect();
    subscriptions.sort_unstable_by_key(|(place, _)| *place);
    let subscription = |(_, topics)| Arc::new(Subscription { topics, ..Default::default() });
    let subscriptions = subscriptions.into_iter().map(subscription).collect();
    Ok(Conversion { group: name, epoch: group.epoch, subscriptions, members })
}

/// Fills in the topics and partitions of classic consumers, so that they are described like any other member.
pub fn decode_members(catalog: &Catalog, group: &mut GroupDescription) {
    if group.summary.kind != GroupKind::Classic || *group.summary.protocol_type != *CONSUMER {
        return;
    }
    // The group's leader may write any numbers.
    let exists = |id: &PartitionId| {
        let count = catalog.topic_by_id(id.topic).map_or(0, |topic| topic.partitions.len());
        usize::try_from(id.partition).is_ok_and(|partition| partition < count)
    };
    for member in &mut group.members {
        if let Some(reads) = consumer_metadata(catalog, member.metadata.clone()) {
            member.subscription = reads.subscription;
        }
        if let Ok(given) = consumer_protocol::read::<Assignment>(member.assignment.clone()) {
            let assigned = partitions(catalog, &given.assigned_partitions).into_iter().filter(exists);
            member.assigned = assigned.collect::<BTreeSet<_>>().into_iter().collect();
        }
    }
}

/// The metadata of a consumer; `None` if these bytes are something else.
pub fn consumer_metadata(catalog: &Catalog, metadata: Bytes) -> Option<ConsumerMetadata> {
    let said = consumer_protocol::read::<consumer_protocol::Subscription>(metadata).ok()?;
    let topics = said.topics.iter().map(|topic| Arc::from(&**topic)).collect();
    Some(ConsumerMetadata {
        subscription: Subscription { topics, ..Default::default() },
        rack: said.rack_id.as_deref().filter(|rack| !rack.is_empty()).map(Arc::from),
        owned: partitions(catalog, &said.owned_partitions),
        generation: said.generation_id,
    })
}

/// The partitions of an assignment; `None` if it contains more than partitions.
fn given(catalog: &Catalog, assignment: Bytes) -> Option<Vec<PartitionId>> {
    if assignment.is_empty() {
        return Some(Vec::new());
    }
    let given = consumer_protocol::read::<Assignment>(assignment).ok()?;
    let says_more = given.user_data.is_some_and(|data| !data.is_empty());
    (!says_more).then(|| partitions(catalog, &given.assigned_partitions))
}

/// The partitions whose topics exist.
fn partitions(catalog: &Catalog, topics: &[Topic]) -> Vec<PartitionId> {
    let known = topics.iter().filter_map(|topic| Some((catalog.topic(&topic.topic)?.id, &topic.partitions)));
    let ids = known.flat_map(|(topic, partitions)| {
        partitions.iter().map(move |partition| PartitionId { topic, partition: *partition })
    });
    ids.collect()
}

#[cfg(test)]
mod tests {
    use caudal_proto::name::GroupName;

    use super::*;
    use crate::{Command, GroupState, GroupSummary, LEVEL, NewMember, TopicSpec, TopicValues};

    fn group(protocol_type: &str, metadata: Bytes, assignment: Bytes) -> GroupDescription {
        let summary = GroupSummary {
            group: GroupName::new("g").unwrap(),
            kind: GroupKind::Classic,
            state: GroupState::Stable,
            awaits_assignment: false,
            protocol_type: protocol_type.into(),
            members: 2,
        };
        let member = |id: &str| MemberDescription {
            member: id.into(),
            instance: None,
            client: "c".into(),
            host: "h".into(),
            rack: None,
            epoch: 1,
            subscription: Subscription::default(),
            assigned: Vec::new(),
            releasing: Vec::new(),
            silent_ms: 0,
            polled_ms_ago: None,
            metadata: metadata.clone(),
            assignment: assignment.clone(),
            classic: false,
        };
        let (members, assignor) = (vec![member("a"), member("b")], "mine".to_owned());
        GroupDescription { summary, epoch: 7, assignor, members, offsets: Vec::new(), unassigned: Vec::new() }
    }

    fn wants(topics: &[&str]) -> Bytes {
        let topics = topics.iter().map(|topic| (*topic).into()).collect();
        consumer_protocol::write(&consumer_protocol::Subscription { topics, ..Default::default() })
    }

    #[test]
    fn members_that_want_the_same_have_one_subscription() {
        let catalog = Catalog::default();
        let made =
            conversion(&catalog, group(CONSUMER, wants(&["t", "u", "not valid"]), Bytes::new())).unwrap();
        assert_eq!((made.epoch, made.subscriptions.len()), (7, 1));
        assert_eq!(made.subscriptions[0].topics, ["t".into(), "u".into()].into());
        assert!(made.members.iter().all(|member| member.subscription == 0 && member.partitions.is_empty()));
    }

    #[test]
    fn what_a_member_is_yet_to_let_go_is_still_its_own() {
        let mut catalog = Catalog::default();
        let id = caudal_broker_base::ids::TopicId(uuid::Uuid::from_u128(7));
        let partitions = vec![vec![caudal_broker_base::ids::NodeId(1)]; 2];
        let spec = TopicSpec {
            id,
            name: "t".into(),
            partitions,
            values: TopicValues::default(),
            pinned: false,
            has_default_replicas: false,
            rejects_collision: false,
        };
        let (uuid, address) = (uuid::Uuid::from_u128(1), String::new());
        let peer_address = address.clone();
        let member = NewMember { uuid, address, peer_address, rack: None, level: LEVEL, name: None };
        catalog.apply(Command::Found { members: vec![member] });
        catalog.apply(Command::CreateTopics { topics: vec![spec], if_not_exists: false });
        assert!(catalog.topic("t").is_some());
        let of = |partition| vec![Topic { topic: "t".into(), partitions: vec![partition] }];
        let said = consumer_protocol::Subscription {
            topics: vec!["t".into()],
            owned_partitions: of(0),
            ..Default::default()
        };
        let assignment = Assignment { assigned_partitions: of(1), user_data: None };
        let (said, assignment) = (consumer_protocol::write(&said), consumer_protocol::write(&assignment));
        let made = conversion(&catalog, group(CONSUMER, said, assignment)).unwrap();
        let both = [0, 1].map(|partition| PartitionId { topic: id, partition });
        assert!(made.members.iter().all(|member| member.partitions == both));
    }

    #[test]
    fn who_shares_out_more_than_partitions_goes_on_alone() {
        let more = Assignment { user_data: Some(Bytes::from_static(b"x")), ..Default::default() };
        for (group, word) in [
            (group("connect", wants(&["t"]), Bytes::new()), "connect"),
            (group(CONSUMER, Bytes::from_static(b"x"), Bytes::new()), "member a"),
            (group(CONSUMER, wants(&["t"]), consumer_protocol::write(&more)), "mine"),
        ] {
            let refused = conversion(&Catalog::default(), group).unwrap_err().to_string();
            assert!(refused.contains(word), "{refused}");
        }
    }
}
