//! Group commands on their way into the log. At most two entries are in progress; meanwhile further commands gather, and the
//! next entry takes all of them. So many commits share one sync, without a timer.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use caudal_broker_base::ids::{Index, PartitionId, Term};
use caudal_broker_log::Entry;
use caudal_broker_state::{
    ClassicRequest, ConvertedMember, GroupCommand, GroupRequest, GroupRound, Groups, NewOffset, Resolution,
    Subscription, TransactionCommand, TransactionRequest,
};
use caudal_proto::name::GroupName;

use crate::Ticket;
use crate::limits::{GROUP_ROUND_BYTES, GROUP_ROUNDS_AT_ONCE};

/// A request that waits for the next entry.
pub(super) enum PendingRequest {
    /// A command, and the request that waits for its reply; `None` if the coordinator itself proposes it.
    Change(GroupCommand, Option<Ticket>),
    /// A request that is answered from the applied state once the entry is applied.
    Question(GroupRequest, Ticket),
}

/// An entry with the commands of many requests, and the requests that wait for it.
#[derive(Default)]
pub(crate) struct CommandBatch {
    /// The request of each command, by its position.
    pub(super) changes: Vec<Option<Ticket>>,
    /// Requests that arrived before the entry was made and change nothing.
    pub(super) questions: Vec<(GroupRequest, Ticket)>,
    /// The members that it removes if they are still silent.
    pub(super) ends: Vec<(GroupName, Arc<str>)>,
    /// The groups that it removes if they are still unused.
    unused_groups: BTreeSet<GroupName>,
    /// The instance ids with which members join.
    claims: Vec<(GroupName, Arc<str>)>,
    /// The members that join for an assignment by the coordinator.
    joins: Vec<(GroupName, Arc<str>)>,
}

impl CommandBatch {
    /// The requests that wait for the entry.
    pub(super) fn tickets(self) -> impl Iterator<Item = Ticket> {
        self.changes.into_iter().flatten().chain(self.questions.into_iter().map(|(_, ticket)| ticket))
    }
}

/// All commands that are not applied yet.
#[derive(Default)]
pub(super) struct Rounds {
    gathered: VecDeque<PendingRequest>,
    gathered_bytes: usize,
    /// The proposed entries, in order.
    proposed: VecDeque<(Index, Term, CommandBatch)>,
    /// How many questions of each member are gathered or proposed.
    questions: Counts,
    /// How many joins with each instance id are gathered or proposed.
    claims: Counts,
    /// How many joins of each member for an assignment by the coordinator are gathered or proposed.
    joins: Counts,
}

/// Counts by group, and by member id or instance id.
#[derive(Default)]
struct Counts(BTreeMap<(GroupName, Arc<str>), usize>);

/// `None` is not counted.
type Key<'a> = Option<(&'a GroupName, &'a Arc<str>)>;

fn owned(key: Key<'_>) -> Option<(GroupName, Arc<str>)> {
    key.map(|(group, id)| (group.clone(), Arc::clone(id)))
}

impl Counts {
    fn add(&mut self, key: Key<'_>) {
        if let Some(key) = owned(key) {
            *self.0.entry(key).or_default() += 1;
        }
    }

    fn remove(&mut self, key: Key<'_>) {
        if let Some((key, count @ 2..)) = owned(key).and_then(|key| self.0.remove_entry(&key)) {
            self.0.insert(key, count - 1);
        }
    }

    fn contains(&self, key: Key<'_>) -> bool {
        !self.0.is_empty() && owned(key).is_some_and(|key| self.0.contains_key(&key))
    }

    fn contains_group(&self, group: &GroupName) -> bool {
        let first = self.0.range((group.clone(), Arc::default())..).next();
        first.is_some_and(|((counted, _), _)| counted == group)
    }
}

impl Rounds {
    /// Adds a request to the next entry.
    pub(super) fn gather(&mut self, pending: PendingRequest) {
        self.gathered_bytes += pending.bytes();
        match &pending {
            PendingRequest::Change(command, _) => {
                self.claims.add(command.claimed_instance());
                self.joins.add(command.joining_consumer());
            }
            PendingRequest::Question(request, _) => self.questions.add(request.speaker()),
        }
        self.gathered.push_back(pending);
    }

    /// Whether an earlier request of the same member waits for an entry, and is not decided yet.
    pub(super) fn has_question_before(&self, request: &GroupRequest) -> bool {
        self.questions.contains(request.speaker())
    }

    /// Whether the request is a join whose outcome depends on an unapplied one, which may take its instance id or change the
    /// group's protocol.
    pub(super) fn has_rival(&self, request: &GroupRequest, groups: &Groups) -> bool {
        self.claims.contains(request.claimed_instance())
            || groups.joined_classic_group(request).is_some_and(|group| self.joins.contains_group(group))
    }

    /// Bytes of the gathered requests, about.
    pub(super) fn gathered_bytes(&self) -> usize {
        self.gathered_bytes
    }

    /// Whether the next entry can be proposed.
    pub(super) fn is_due(&self) -> bool {
        !self.gathered.is_empty() && self.proposed.len() < GROUP_ROUNDS_AT_ONCE
    }

    /// Whether no command is in progress.
    pub(super) fn is_empty(&self) -> bool {
        self.gathered.is_empty() && self.proposed.is_empty()
    }

    /// Makes the next entry from the gathered requests, if one is due: its payload, and the requests that wait for it.
    pub(super) fn next(&mut self, time_ms: i64) -> Option<(Bytes, CommandBatch)> {
        if !self.is_due() {
            return None;
        }
        let (mut bytes, mut commands) = (0, Vec::new());
        let mut round = CommandBatch::default();
        while bytes < GROUP_ROUND_BYTES
            && let Some(pending) = self.gathered.pop_front()
        {
            bytes += pending.bytes();
            match pending {
                PendingRequest::Change(command, ticket) => {
                    if let GroupCommand::Expire { group, member, .. } = &command {
                        round.ends.push((group.clone(), Arc::clone(member)));
                    }
                    if let GroupCommand::Forget { group, .. } = &command {
                        round.unused_groups.insert(group.clone());
                    }
                    self.claims.remove(command.claimed_instance());
                    round.claims.extend(owned(command.claimed_instance()));
                    self.joins.remove(command.joining_consumer());
                    round.joins.extend(owned(command.joining_consumer()));
                    commands.push(command);
                    round.changes.push(ticket);
                }
                PendingRequest::Question(request, ticket) => {
                    self.questions.remove(request.speaker());
                    round.questions.push((request, ticket));
                }
            }
        }
        self.gathered_bytes -= bytes;
        Some((GroupRound { time_ms, commands }.encode(), round))
    }

    /// Called when an entry was proposed.
    pub(super) fn proposed(&mut self, entry: &Entry, round: CommandBatch) {
        round.questions.iter().for_each(|(request, _)| self.questions.add(request.speaker()));
        round.claims.iter().for_each(|(group, instance)| self.claims.add(Some((group, instance))));
        for (group, member) in &round.joins {
            self.joins.add(Some((group, member)));
        }
        self.proposed.push_back((entry.index, entry.term, round));
    }

    /// The last entry that is proposed but not applied.
    pub(super) fn last_proposed(&self) -> Index {
        self.proposed.back().map(|(index, ..)| *index).unwrap_or_default()
    }

    /// The groups that this entry removes if they are still unused. It is empty unless this leader proposed the entry.
    pub(super) fn unused_groups(&self, entry: &Entry) -> impl Iterator<Item = &GroupName> {
        let own = self.proposed.iter().find(|(index, term, _)| (*index, *term) == (entry.index, entry.term));
        own.into_iter().flat_map(|(.., round)| &round.unused_groups)
    }

    /// Called when an entry is applied. Returns its round, and the rounds that another leader's entries have replaced.
    pub(super) fn applied(&mut self, entry: &Entry) -> (Option<CommandBatch>, Vec<CommandBatch>) {
        let mut lost = Vec::new();
        while let Some((index, term, round)) = self.proposed.pop_front_if(|(index, ..)| *index <= entry.index)
        {
            round.questions.iter().for_each(|(request, _)| self.questions.remove(request.speaker()));
            round.claims.iter().for_each(|(group, instance)| self.claims.remove(Some((group, instance))));
            for (group, member) in &round.joins {
                self.joins.remove(Some((group, member)));
            }
            if (index, term) == (entry.index, entry.term) {
                return (Some(round), lost);
            }
            lost.push(round);
        }
        (None, lost)
    }

    /// Drops everything. Returns the requests whose entry may be in the log, and those whose entry never was.
    pub(super) fn end(&mut self) -> (Vec<Ticket>, Vec<Ticket>) {
        let proposed = self.proposed.drain(..).flat_map(|(.., round)| round.tickets()).collect();
        let gathered = self.gathered.drain(..).filter_map(|pending| match pending {
            PendingRequest::Change(_, ticket) => ticket,
            PendingRequest::Question(_, ticket) => Some(ticket),
        });
        let never = gathered.collect();
        self.gathered_bytes = 0;
        self.questions.0.clear();
        self.claims.0.clear();
        self.joins.0.clear();
        (proposed, never)
    }
}

impl PendingRequest {
    /// How many bytes it takes in an entry, or while it waits, about.
    pub(super) fn bytes(&self) -> usize {
        ITEM_BYTES
            + match self {
                PendingRequest::Change(command, _) => bytes_of_command(command),
                PendingRequest::Question(request, _) => bytes_of_request(request),
            }
    }
}

/// The size of an item without its strings, about.
const ITEM_BYTES: usize = 64;

fn bytes_of_command(command: &GroupCommand) -> usize {
    let topics = |resolution: &Resolution| -> usize {
        resolution.topics.iter().map(|topic| ITEM_BYTES + topic.shape.racks.len()).sum()
    };
    match command {
        GroupCommand::Commit(commit) => offsets(&commit.offsets),
        GroupCommand::Queue(command) => command.request.bytes(),
        GroupCommand::Transaction(command) => {
            command.id().len()
                + match &**command {
                    TransactionCommand::Add { participants, .. } => partitions(participants),
                    TransactionCommand::PendOffsets { offsets: pending, .. } => {
                        offsets(&pending.commit.offsets)
                    }
                    _ => 0,
                }
        }
        GroupCommand::Seek { offsets: new, .. } | GroupCommand::Import { offsets: new, .. } => offsets(new),
        GroupCommand::Beat(update) => {
            let wants = update.subscription.as_deref().map_or(0, subscription);
            update.resolution.as_ref().map_or(0, topics) + wants + partitions(&update.released)
        }
        GroupCommand::DeleteOffsets { partitions: gone, .. } => partitions(gone),
        GroupCommand::Resolve { resolution, .. } => {
            let each = resolution.subscriptions.iter();
            let each = each.map(|(wants, topics)| subscription(wants) + topics.len() * ITEM_BYTES / 2);
            topics(resolution) + each.sum::<usize>()
        }
        GroupCommand::ClassicJoin(joining) => named(&joining.protocols),
        GroupCommand::ClassicSync { assignments, .. } => named(assignments),
        GroupCommand::Convert { resolution, members, .. } => {
            let wants = resolution.subscriptions.iter().map(|(wants, _)| subscription(wants));
            topics(resolution) + wants.sum::<usize>() + converted(members)
        }
        GroupCommand::Leave { .. }
        | GroupCommand::Expire { .. }
        | GroupCommand::Delete { .. }
        | GroupCommand::RaiseCapacity(_)
        | GroupCommand::Forget { .. } => 0,
    }
}

fn bytes_of_request(request: &GroupRequest) -> usize {
    match request {
        GroupRequest::Commit(commit) => offsets(&commit.offsets),
        GroupRequest::Import { offsets: new, .. } => offsets(new),
        GroupRequest::Queue(request) => request.bytes(),
        GroupRequest::AsMember { request, .. } => bytes_of_request(request),
        GroupRequest::Beat(beat) | GroupRequest::KafkaBeat { beat, .. } => {
            beat.subscription.as_ref().map_or(0, subscription) + beat.owned.as_deref().map_or(0, partitions)
        }
        GroupRequest::Offsets { partitions: asked, .. }
        | GroupRequest::Transaction(TransactionRequest::StableOffsets { partitions: asked, .. }) => {
            partitions(asked)
        }
        GroupRequest::Classic(ClassicRequest::Join { joining, .. }) => named(&joining.protocols),
        GroupRequest::Classic(ClassicRequest::Sync { assignments, .. }) => named(assignments),
        GroupRequest::Convert(conversion) => {
            let wants = conversion.subscriptions.iter().map(|wants| subscription(wants));
            wants.sum::<usize>() + converted(&conversion.members)
        }
        _ => 0,
    }
}

fn converted(members: &[ConvertedMember]) -> usize {
    members.iter().map(|member| ITEM_BYTES + partitions(&member.partitions)).sum()
}

fn offsets(offsets: &[NewOffset]) -> usize {
    offsets.iter().map(|new| ITEM_BYTES + new.metadata.len()).sum()
}

fn partitions(partitions: &[PartitionId]) -> usize {
    partitions.len() * ITEM_BYTES / 2
}

fn subscription(wants: &Subscription) -> usize {
    wants.topics.iter().chain(&wants.pattern).map(|text| text.len() + ITEM_BYTES / 8).sum()
}

fn named(named: &[(Arc<str>, Bytes)]) -> usize {
    named.iter().map(|(name, bytes)| ITEM_BYTES + name.len() + bytes.len()).sum()
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::{Offset, TopicId};
    use caudal_broker_state::Commit;

    use super::*;

    #[test]
    fn a_question_takes_as_much_of_the_budget_as_it_keeps_in_memory() {
        let new = NewOffset {
            partition: PartitionId { topic: TopicId::GROUPS, partition: 0 },
            offset: Offset(1),
            leader_epoch: -1,
            metadata: "m".repeat(4096).into(),
        };
        let commit = Commit { group: GroupName::new("g").unwrap(), member: None, offsets: vec![new; 1000] };
        let mut rounds = Rounds::default();
        rounds.gather(PendingRequest::Question(GroupRequest::Commit(commit), 1));
        assert!(rounds.gathered_bytes() > 4_096_000, "{}", rounds.gathered_bytes());
        assert!(rounds.next(0).is_some());
        assert_eq!(rounds.gathered_bytes(), 0);
    }

    #[test]
    fn only_a_members_own_questions_hold_its_requests_back() {
        let beat = |member: &str| {
            let group = GroupName::new("g").unwrap();
            GroupRequest::Classic(ClassicRequest::Beat { group, member: member.into(), generation: 1 })
        };
        let mut rounds = Rounds::default();
        rounds.gather(PendingRequest::Question(beat("a"), 1));
        rounds.gather(PendingRequest::Question(beat("a"), 2));
        assert!(rounds.has_question_before(&beat("a")) && !rounds.has_question_before(&beat("b")));
        // The log refuses this entry.
        assert!(rounds.next(0).is_some());
        assert!(!rounds.has_question_before(&beat("a")));
    }
}
