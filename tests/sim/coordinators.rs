//! What coordinators answer to the members of groups, and what they make of it.

use std::sync::Arc;

use caudal_broker::ids::PartitionId;
use caudal_broker::node::Ticket;
use caudal_broker::refusal::{GroupRefusal, Refusal};
use caudal_broker::state::{GroupReply, MemberView};

use crate::members::Said;
use crate::replies::is_passing;
use crate::sharing::Known;
use crate::world::{PARTITIONS, World, partition_id};

type Answer = Result<GroupReply, Refusal>;

impl World {
    pub(crate) fn member_told(&mut self, at: usize, ticket: Ticket, said: Said, answer: Answer) {
        let group = match &said {
            Said::Seek { share, .. } => share.0,
            _ => self.members.all[at].group,
        };
        tracing::info!("group {group}: response {ticket}: {answer:?}");
        if let Err(refusal) = &answer {
            match refusal {
                Refusal::Group(GroupRefusal::NotCoordinator { leader: Some(leader), .. }) => {
                    self.members.guesses[group] = (leader.0 - 1) as usize;
                }
                Refusal::Group(GroupRefusal::NotCoordinator { .. }) => self.guess_coordinator(group),
                refusal if is_passing(refusal) => self.guess_coordinator(group),
                _ => {}
            }
        }
        match said {
            Said::Beat { tick, epoch, known } if self.members.all[at].beat == Some(ticket) => {
                self.members.all[at].beat = None;
                self.answered(at, (tick, epoch), &known, answer);
            }
            // It has lost patience, or is another one by now.
            Said::Beat { .. } | Said::Leave => {}
            Said::Classic { tick, known, is_join } if self.members.all[at].beat == Some(ticket) => {
                self.members.all[at].beat = None;
                // An abandoned join can still begin a later generation, and so fence its own member. Until it has ended, the
                // member keeps joining.
                if !(is_join && self.has_pending_join(at)) {
                    self.classic_told(at, tick, &known, answer);
                }
            }
            Said::Classic { .. } => {}
            Said::Describe => self.convert(at, answer),
            Said::Commit { id, offsets, rejoins_from } => {
                // The member may have missed a generation. A classic group then rejects the whole commit, and one that has
                // been converted since rejects each partition.
                let may_be_stale =
                    rejoins_from.is_some_and(|generation| generation < self.members.converted_at[group]);
                self.committed(at, &id, &offsets, may_be_stale, answer);
            }
            Said::Offsets(known) => {
                let Ok(GroupReply::Offsets(offsets)) = answer else { return };
                for partition in (0..PARTITIONS as u32).map(partition_id) {
                    let told = offsets.iter().find(|(id, _)| *id == partition).map(|(_, at)| at.offset.0);
                    let told = self.members.sharing.told((group, partition), told, &known);
                    self.wrong.extend(told.err());
                }
            }
            Said::Late(partition) => {
                if let Ok(GroupReply::Committed(refused)) = answer
                    && refused.iter().all(|(id, _)| *id != partition)
                {
                    self.wrong.push(format!("partition {partition} is committed by one who lost it"));
                }
            }
            Said::Seek { share, before, member } => match answer {
                Ok(GroupReply::Committed(_)) => {
                    let tick = self.ticks;
                    let mut members = self.members.all.iter();
                    let stayed = |id: Arc<str>| members.any(|known| known.id == id && known.lives(tick));
                    if member.is_some_and(stayed) {
                        self.wrong.push(format!("offsets of group {group} are set while it has members"));
                    }
                }
                Err(Refusal::UnknownOutcome) => {}
                _ => self.members.sharing.committed(share, before),
            },
        }
    }

    /// The answer to a heartbeat that was sent at a tick with an epoch.
    fn answered(&mut self, at: usize, (tick, epoch): (u64, i32), known: &Known, answer: Answer) {
        match answer {
            Ok(GroupReply::Member(view)) => {
                if view.epoch < epoch {
                    self.wrong
                        .push(format!("member {} had epoch {epoch}, and has {}", view.member, view.epoch));
                }
                self.members.all[at].heard = tick;
                self.members.all[at].epoch = view.epoch;
                if self.members.all[at].lives(self.ticks) {
                    self.take(at, &view, known);
                }
            }
            Err(Refusal::Group(
                refusal @ (GroupRefusal::UnknownMember { .. } | GroupRefusal::FencedEpoch { .. }),
            )) => {
                let member = &mut self.members.all[at];
                if member.lives(self.ticks) {
                    self.wrong.push(format!("a member that lives is put out: {refusal}"));
                }
                member.drop_all();
                member.epoch = 0;
            }
            Err(Refusal::Group(GroupRefusal::NotCoordinator { .. })) => {}
            Err(refusal) if is_passing(&refusal) => {}
            // The others share things out by themselves: whoever listens for it makes that the coordinator's.
            Err(Refusal::Group(GroupRefusal::Inconsistent { .. })) if epoch == 0 => self.describe_group(at),
            other => self.wrong.push(format!("a heartbeat is answered with {other:?}")),
        }
    }

    /// Takes what a view gives, and begins to let go what it does not.
    pub(crate) fn take(&mut self, at: usize, view: &MemberView, known: &Known) {
        let (group, tick) = (self.members.all[at].group, self.ticks);
        for (partition, committed) in &view.partitions {
            let (partition, committed) = (*partition, committed.as_ref().map(|known| known.offset.0));
            if self.members.all[at].has.contains_key(&partition) {
                continue;
            }
            let others = self.members.all.iter().enumerate().filter(|(other, _)| *other != at);
            let mut others = others.filter(|(_, other)| other.group == group);
            // Guarantee 9: a deleted topic can return with a rebuilt catalog, after the group has forgotten its owners.
            let may_have_returned = self.members.deleted.contains(&partition.topic)
                && self.coverage.counts.get("lost control logs") > 0;
            if let Some((_, other)) =
                others.find(|(_, other)| other.holds(partition, tick) && !may_have_returned)
            {
                let (one, two) = (&other.id, &view.member);
                self.wrong.push(format!("partition {partition} is of {one} and of {two} in group {group}"));
            }
            if let Err(why) = self.members.sharing.told((group, partition), committed, known) {
                self.wrong.push(why);
            }
            self.coverage.counts.add("assigned partitions", 1);
            let member = &mut self.members.all[at];
            member.finishing.remove(&partition);
            let left_off = member.left_off.remove(&partition).unwrap_or(0);
            member.has.insert(partition, committed.unwrap_or(0).max(left_off));
        }
        let member = &mut self.members.all[at];
        let keeps = |partition: &PartitionId| view.partitions.iter().any(|(given, _)| given == partition);
        let lost: Vec<PartitionId> = member.has.keys().filter(|known| !keeps(known)).copied().collect();
        for partition in lost {
            member.left_off.extend(member.has.remove_entry(&partition));
            member.finishing.insert(partition);
        }
    }

    fn committed(
        &mut self,
        at: usize,
        id: &Arc<str>,
        offsets: &[(PartitionId, i64)],
        may_be_stale: bool,
        answer: Answer,
    ) {
        let Ok(GroupReply::Committed(refused)) = answer else { return };
        let (group, tick) = (self.members.all[at].group, self.ticks);
        for (partition, offset) in offsets {
            if refused.iter().all(|(refused, _)| refused != partition) {
                self.members.sharing.committed((group, *partition), *offset);
                self.coverage.counts.add("committed offsets", 1);
                continue;
            }
            let member = &self.members.all[at];
            // Of a topic that is deleted nobody has anything.
            let stays = partition.topic == partition_id(0).topic;
            let is_owner = member.id == *id && member.lives(tick) && member.has.contains_key(partition);
            if stays && is_owner && !may_be_stale {
                self.wrong.push(format!("{id} has partition {partition} and cannot commit it: {refused:?}"));
            }
        }
    }
}
