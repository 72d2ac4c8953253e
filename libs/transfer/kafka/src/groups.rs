//! The source's consumer groups: whether they are active, and their committed offsets.

use std::collections::{BTreeMap, BTreeSet};

use caudal_kafka::messages::consumer_protocol::{self, Assignment, Subscription};
use caudal_kafka::messages::{consumer_group_describe, describe_groups, list_groups, offset_fetch};
use caudal_kafka::{Api, ErrorCode};
use tokio::task::JoinSet;

use crate::client::{Client, is_retriable, retry};
use crate::connection::Connection;
use crate::error::{Error, check};
use crate::limits::NAMES_PER_REQUEST;
use crate::routes::Routes;

/// The first version of OffsetFetch with several groups.
const FIRST_WITH_GROUPS: i16 = 8;

/// A group of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The group id.
    pub id: String,
    /// Such as `consumer`, `connect` or `share`; empty if the group only stores offsets.
    pub protocol_type: String,
    /// Whether the group has members.
    pub is_active: bool,
    /// The topics that members subscribe to or are assigned. They are known only for consumers.
    pub topics: Vec<String>,
    /// The committed offsets, or why they cannot be read.
    pub offsets: Result<Vec<CommittedOffset>, Error>,
    /// The partitions that `offsets` omits because an open transaction has committed an offset for them. Kafka reports these
    /// since 2.5.
    pub unstable: Vec<(String, i32)>,
}

/// A group's position in a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The name of the topic.
    pub topic: String,
    /// The number of the partition.
    pub partition: i32,
    /// The next offset to consume.
    pub offset: i64,
    /// The text that the consumer stored with the offset.
    pub metadata: String,
}

type Groups = BTreeMap<String, Group>;

impl Client {
    /// Reads all groups that the user may see, ordered by id. Members are read before offsets, so the offsets of an inactive
    /// group include the last commit of its members.
    ///
    /// # Errors
    /// A coordinator is unavailable for a few seconds, so that the list would be incomplete.
    pub async fn groups(&self) -> Result<Vec<Group>, Error> {
        retry(|| self.groups_once(true), is_retriable).await
    }

    /// Like [`Client::groups`], but a partition with a commit in an open transaction has its previous offset. A busy
    /// transactional consumer may always have such a commit.
    ///
    /// # Errors
    /// As [`Client::groups`].
    pub async fn groups_with_last_commits(&self) -> Result<Vec<Group>, Error> {
        retry(|| self.groups_once(false), is_retriable).await
    }

    async fn groups_once(&self, require_stable: bool) -> Result<Vec<Group>, Error> {
        let routes = self.refresh().await?;
        check_coordinators(&routes)?;
        let mut running = JoinSet::new();
        for address in routes.brokers.values().cloned() {
            let client = self.clone();
            running.spawn(async move {
                let mut connection = client.acquire(&address).await?;
                let groups = coordinated_by(&mut connection, require_stable).await;
                client.release(connection, groups).map(|groups| (address, groups))
            });
        }

        // By address, so that the order of the responses does not matter.
        let by_broker: BTreeMap<_, _> = running.join_all().await.into_iter().collect::<Result<_, Error>>()?;
        let all: Groups = by_broker.into_values().flatten().collect();
        Ok(all.into_values().collect())
    }
}

/// No broker lists the groups of a partition of the offsets topic that has no leader.
fn check_coordinators(routes: &Routes) -> Result<(), Error> {
    let mut partitions = routes.topics.get("__consumer_offsets").into_iter().flat_map(|one| &one.partitions);
    if partitions.all(|partition| routes.brokers.contains_key(&partition.leader_id)) {
        return Ok(());
    }
    check(ErrorCode::COORDINATOR_NOT_AVAILABLE, "some groups")
}

async fn coordinated_by(connection: &mut Connection, require_stable: bool) -> Result<Groups, Error> {
    let response = connection.call(&list_groups::Request::default()).await?;
    check(response.error_code, "the list of groups")?;
    let mut all = Groups::new();
    for listed in response.groups.chunks(NAMES_PER_REQUEST) {
        let mut groups: Groups = listed.iter().map(|one| (one.group_id.to_string(), unread(one))).collect();
        describe_classic(connection, listed, &mut groups).await?;
        describe_consumers(connection, listed, &mut groups).await?;
        read_offsets(connection, &mut groups, require_stable).await?;
        all.extend(groups);
    }
    Ok(all)
}

fn unread(listed: &list_groups::Group) -> Group {
    Group {
        id: listed.group_id.to_string(),
        protocol_type: listed.protocol_type.to_string(),
        // The list has states since Kafka 2.6.
        is_active: !listed.group_state.is_empty() && !is_unused(listed),
        topics: Vec::new(),
        offsets: Err(Error::Omitted { subject: format!("the offsets of group {}", listed.group_id) }),
        unstable: Vec::new(),
    }
}

fn is_unused(listed: &list_groups::Group) -> bool {
    matches!(&*listed.group_state, "Empty" | "Dead")
}

/// The ids of the groups that may have members and have one of these types.
fn in_use<T: for<'a> From<&'a str>>(listed: &[list_groups::Group], types: &[&str]) -> Vec<T> {
    let has_type =
        |one: &list_groups::Group| types.iter().any(|name| one.group_type.eq_ignore_ascii_case(name));
    listed.iter().filter(|one| !is_unused(one) && has_type(one)).map(|one| T::from(&one.group_id)).collect()
}

/// Fails if the error is temporary. A lasting one, such as a missing permission, affects only its own group.
fn check_group(code: ErrorCode, id: &str) -> Result<Result<(), Error>, Error> {
    match check(code, format_args!("group {id}")) {
        Err(error) if error.is_retriable() => Err(error),
        // The group was deleted meanwhile, or is of a type without offsets.
        Err(_) if code == ErrorCode::GROUP_ID_NOT_FOUND => Ok(Ok(())),
        result => Ok(result),
    }
}

async fn describe_classic(
    connection: &mut Connection,
    listed: &[list_groups::Group],
    groups: &mut Groups,
) -> Result<(), Error> {
    let request = describe_groups::Request { groups: in_use(listed, &["", "classic"]), ..Default::default() };
    if request.groups.is_empty() {
        return Ok(());
    }
    for described in connection.call(&request).await?.groups {
        let is_readable = check_group(described.error_code, &described.group_id)?.is_ok();
        let Some(group) = groups.get_mut(&*described.group_id).filter(|_| is_readable) else { continue };
        group.is_active |= !described.members.is_empty();
        let mut topics = BTreeSet::new();
        for member in described.members.into_iter().filter(|_| described.protocol_type == "consumer") {
            // Either may be empty during a rebalance.
            let subscription: Subscription =
                consumer_protocol::read(member.member_metadata).unwrap_or_default();
            let assignment: Assignment =
                consumer_protocol::read(member.member_assignment).unwrap_or_default();
            topics.extend(subscription.topics.iter().map(ToString::to_string));
            topics.extend(assignment.assigned_partitions.iter().map(|one| one.topic.to_string()));
        }
        group.topics = topics.into_iter().collect();
    }
    Ok(())
}

/// Describes the groups that use the protocol of KIP-848.
async fn describe_consumers(
    connection: &mut Connection,
    listed: &[list_groups::Group],
    groups: &mut Groups,
) -> Result<(), Error> {
    let group_ids = in_use(listed, &["consumer"]);
    if group_ids.is_empty() || connection.version(Api::ConsumerGroupDescribe).is_err() {
        return Ok(());
    }
    let request = consumer_group_describe::Request { group_ids, ..Default::default() };
    for described in connection.call(&request).await?.groups {
        let is_readable = check_group(described.error_code, &described.group_id)?.is_ok();
        let Some(group) = groups.get_mut(&*described.group_id).filter(|_| is_readable) else { continue };
        let mut topics = BTreeSet::new();
        for member in described.members {
            topics.extend(member.subscribed_topic_names.iter().map(ToString::to_string));
            topics.extend(member.assignment.topic_partitions.iter().map(|one| one.topic_name.to_string()));
        }
        group.topics = topics.into_iter().collect();
    }
    Ok(())
}

async fn read_offsets(
    connection: &mut Connection,
    groups: &mut Groups,
    require_stable: bool,
) -> Result<(), Error> {
    let request = offset_fetch::Request { require_stable, ..Default::default() };
    if connection.version(Api::OffsetFetch)? < FIRST_WITH_GROUPS {
        let of_group =
            |id: &String| offset_fetch::Request { group_id: id.as_str().into(), ..request.clone() };
        let requests: Vec<_> = groups.keys().map(of_group).collect();
        let responses = connection.call_each(&requests).await?;
        for (group, response) in groups.values_mut().zip(responses) {
            store_offsets(group, response.error_code, &response.topics)?;
        }
        return Ok(());
    }
    let entry = |id: &String| offset_fetch::Group { group_id: id.as_str().into(), ..Default::default() };
    let request = offset_fetch::Request { groups: groups.keys().map(entry).collect(), ..request };
    for result in connection.call(&request).await?.groups {
        if let Some(group) = groups.get_mut(&*result.group_id) {
            store_offsets(group, result.error_code, &result.topics)?;
        }
    }
    Ok(())
}

fn store_offsets(
    group: &mut Group,
    code: ErrorCode,
    topics: &[offset_fetch::TopicResult],
) -> Result<(), Error> {
    let (mut offsets, mut status) = (Vec::new(), check_group(code, &group.id)?);
    for topic in topics {
        for one in &topic.partitions {
            let (topic, partition) = (topic.name.to_string(), one.partition_index);
            match one.error_code {
                ErrorCode::UNSTABLE_OFFSET_COMMIT => group.unstable.push((topic, partition)),
                ErrorCode::NONE if one.committed_offset >= 0 => {
                    let metadata = one.metadata.as_deref().unwrap_or_default().to_owned();
                    offsets.push(CommittedOffset {
                        topic,
                        partition,
                        offset: one.committed_offset,
                        metadata,
                    });
                }
                // These topics cannot be copied either.
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::TOPIC_AUTHORIZATION_FAILED => {}
                code => status = status.and(check_group(code, &group.id)?),
            }
        }
    }
    offsets.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    group.offsets = status.map(|()| offsets);
    Ok(())
}
