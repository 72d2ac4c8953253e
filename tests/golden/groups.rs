//! What members of consumer groups do in a script, and what they are told.

use std::sync::Arc;

use caudal_broker::ids::{Offset, PartitionId, TopicId};
use caudal_broker::node::{Call, Input};
use caudal_broker::shard::ShardInput;
use caudal_broker::state::{
    Beat, Commit, CommittedOffset, GroupReply, GroupRequest, NewOffset, Subscription,
};
use caudal_proto::name::GroupName;

use crate::classic;
use crate::command::{Words, long, number};
use crate::names::Names;
use crate::world::World;

/// All groups of a script live in one partition.
const PARTITION: PartitionId = PartitionId { topic: TopicId::GROUPS, partition: 0 };

/// A group, and the member where one is named: `g` or `g/a`.
fn who(words: &Words<'_>) -> Result<(GroupName, Option<Arc<str>>), String> {
    let text = words.first()?;
    let (group, member) = text.split_once('/').map_or((text, None), |(group, member)| (group, Some(member)));
    let group = GroupName::new(group).map_err(|error| error.to_string())?;
    Ok((group, member.map(Arc::from)))
}

impl World {
    /// A member joins or lives, leaves, waits for news; offsets are committed, set or asked for.
    pub(crate) fn group(&mut self, verb: &str, mut words: Words<'_>) -> Result<(), String> {
        let (group, member) = who(&words)?;
        let epoch = words.number("epoch")?;
        let needed = || member.clone().ok_or("GROUP/MEMBER".to_owned());
        let request = match verb {
            "beat" => GroupRequest::Beat(self.beat(group, needed()?, epoch.unwrap_or(0), &mut words)?),
            "leave" => {
                GroupRequest::Leave { group, member: needed()?, returns: words.plain.contains(&"returns") }
            }
            "join" | "assign" | "pulse" => classic::request(verb, group, needed()?, &mut words)?,
            "watch" => GroupRequest::Watch { group, member: needed()?, epoch: epoch.ok_or("epoch=…")? },
            "commit" => {
                let member = member.map(|member| (member, epoch.unwrap_or(0)));
                GroupRequest::Commit(Commit { group, member, offsets: self.offsets(&mut words)? })
            }
            "seek" => GroupRequest::Seek { group, offsets: self.offsets(&mut words)?, validate_only: false },
            _ => GroupRequest::Offsets { group, partitions: Vec::new() },
        };
        words.end()?;
        self.ask(PARTITION, |ticket| {
            ShardInput::Machine(Input::Call(ticket, Call::Group { partition: PARTITION, request }))
        })
    }

    fn beat(
        &self,
        group: GroupName,
        member: Arc<str>,
        epoch: i32,
        words: &mut Words<'_>,
    ) -> Result<Beat, String> {
        let topics = words.text("topics").map(|text| text.split(',').map(Arc::from).collect());
        let partition = |name: &str| self.names.partition_of(name);
        let owned = words.text("owned").map(|text| {
            text.split(',').filter(|name| !name.is_empty()).map(partition).collect::<Result<_, _>>()
        });
        Ok(Beat {
            group,
            member,
            epoch,
            instance: words.text("instance").map(Arc::from),
            rack: None,
            client: "script".into(),
            host: "here".into(),
            subscription: topics.map(|topics| Subscription { topics, ..Default::default() }),
            assignor: None,
            owned: owned.transpose()?,
            session_timeout_ms: words.number("session")?,
            rebalance_timeout_ms: None,
            polled_ms_ago: None,
        })
    }

    /// `t:0=5`: the next record to handle.
    fn offsets(&self, words: &mut Words<'_>) -> Result<Vec<NewOffset>, String> {
        let metadata: Arc<str> = words.text("text").map_or("".into(), |text| long(text).into());
        let new = |(name, offset): (&str, &str)| {
            Ok(NewOffset {
                partition: self.names.partition_of(name)?,
                offset: Offset(number(offset)?),
                leader_epoch: -1,
                metadata: Arc::clone(&metadata),
            })
        };
        words.rest().into_iter().map(new).collect()
    }
}

/// An answer of the coordinator.
pub(crate) fn told(names: &Names, reply: &GroupReply) -> String {
    let offset = |(id, at): &(PartitionId, Option<CommittedOffset>)| match at {
        Some(at) => format!("{}@{}", names.partition(*id), at.offset),
        None => names.partition(*id),
    };
    match reply {
        GroupReply::Queue(reply) => format!("{reply:?}"),
        GroupReply::Transaction(reply) => format!("{reply:?}"),
        GroupReply::Member(view) => {
            let has: Vec<String> = view.partitions.iter().map(offset).collect();
            format!("member {} epoch={} has [{}]", view.member, view.epoch, has.join(" "))
        }
        GroupReply::Classic(view) => classic::told(view),
        GroupReply::Done => "done".to_owned(),
        GroupReply::Committed(refused) => {
            let refused: Vec<String> = refused
                .iter()
                .map(|(id, why)| format!("; {} refused: {why}", names.partition(*id)))
                .collect();
            format!("committed{}", refused.concat())
        }
        GroupReply::Offsets(offsets) => {
            let shown: Vec<String> =
                offsets.iter().map(|(id, at)| offset(&(*id, Some(at.clone())))).collect();
            format!("offsets [{}]", shown.join(" "))
        }
        GroupReply::Groups(groups) => format!("{} groups", groups.len()),
        GroupReply::Group(group) => format!("group {:?}", group.summary),
    }
}
