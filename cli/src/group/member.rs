//! The members of a group, for `describe`.

use caudal_client::administration::groups::{GroupMember, TopicPartitions};
use serde::Serialize;

use crate::table::Table;
use crate::values::show_duration;

#[derive(Serialize)]
pub(super) struct MemberDocument {
    member: String,
    instance: Option<String>,
    client: String,
    host: String,
    rack: Option<String>,
    epoch: i32,
    topics: Vec<String>,
    pattern: Option<String>,
    assigned: Vec<PlacesDocument>,
    releasing: Vec<PlacesDocument>,
    silent_ms: u64,
    polled_ms_ago: Option<u64>,
}

#[derive(Serialize)]
struct PlacesDocument {
    topic: String,
    partitions: Vec<i32>,
}

pub(super) fn document(member: GroupMember) -> MemberDocument {
    MemberDocument {
        member: member.id,
        instance: member.instance,
        client: member.client_id,
        host: member.host,
        rack: member.rack,
        epoch: member.epoch,
        topics: member.topics,
        pattern: member.pattern,
        assigned: places(member.assigned),
        releasing: places(member.releasing),
        silent_ms: member.silent_ms,
        polled_ms_ago: member.polled_ms_ago,
    }
}

fn places(topics: Vec<TopicPartitions>) -> Vec<PlacesDocument> {
    let place = |topic: TopicPartitions| PlacesDocument { topic: topic.topic, partitions: topic.partitions };
    topics.into_iter().map(place).collect()
}

fn number(places: &[PlacesDocument]) -> String {
    places.iter().map(|topic| topic.partitions.len()).sum::<usize>().to_string()
}

pub(super) fn table(members: &[MemberDocument]) -> Table {
    let columns =
        ["member", "instance", "client", "host", "partitions", "releasing", "last-heartbeat", "last-poll"];
    let mut table = Table::new(&columns).right(&[4, 5, 6, 7]);
    let ago = |ms: u64| show_duration(i64::try_from(ms).unwrap_or(i64::MAX));
    for member in members {
        table.row([
            member.member.clone(),
            member.instance.clone().unwrap_or("-".to_owned()),
            member.client.clone(),
            member.host.clone(),
            number(&member.assigned),
            number(&member.releasing),
            ago(member.silent_ms),
            member.polled_ms_ago.map_or("-".to_owned(), ago),
        ]);
    }
    table
}
