//! The possible causes, the most important first: a pure function of two descriptions of a group.

use std::collections::BTreeSet;
use std::ops::Range;

use caudal_broker_base::ids::PartitionId;
use caudal_proto::v1;

use super::Before;
use super::blocked::Blocked;
use super::pace::judge;
use super::words::{count, list, number, time};

/// An application that has taken no records for this long, although there are some, is stuck.
const NOT_POLLING_MS: u64 = 20_000;

/// A member without a heartbeat for this long is late: members send one every three seconds.
const SILENT_MS: u64 = 7_000;

/// An offset that was not committed again for this long, with records after it, is stuck.
const STUCK_MS: i64 = 30_000;

/// Two descriptions of a group.
pub(super) struct GroupHistory<'a> {
    pub(super) now: &'a v1::DescribeGroupResponse,
    pub(super) before: &'a Before,
    pub(super) blocked: Blocked,
    /// The partitions whose log may begin after skipped offsets.
    pub(super) recovered: BTreeSet<PartitionId>,
}

/// Explains a cause; `None` if it does not apply.
type Cause = fn(&GroupHistory<'_>) -> Option<String>;

/// The most important first. If none applies, the group's pace is the answer.
const CAUSES: [(&str, Cause); 10] = [
    ("no_members", no_members),
    ("no_partitions", no_partitions),
    ("partition_unavailable", partition_unavailable),
    ("stuck", stuck_before_log_start),
    ("stuck", stuck_beyond_end),
    ("open_transaction", open_transaction),
    ("releasing", releasing),
    ("not_polling", not_polling),
    ("stuck", stuck),
    ("rebalancing", rebalancing),
];

impl GroupHistory<'_> {
    /// One paragraph, and the name of the most important cause.
    pub(super) fn explain(&self) -> v1::ExplainGroupResponse {
        let found = CAUSES.iter().filter_map(|(cause, finds)| Some((*cause, finds(self)?)));
        let mut found: Vec<(&str, String)> = found.collect();
        if found.first().is_none_or(|(cause, _)| *cause != "no_members") {
            let (cause, text) = judge(self, !found.is_empty());
            match beyond_end(self) {
                // Such a partition has no lag, but the group is not keeping up with it.
                Some(text) if cause == "caught_up" => {
                    found.extend(found.is_empty().then_some(("unknown", text)))
                }
                _ => found.push((cause, text)),
            }
        }
        // It is no cause of its own, because scripts know the causes.
        for text in [deleted_unread(self), beyond_end(self), no_commit(self)].into_iter().flatten() {
            if found.iter().all(|(_, said)| *said != text) {
                found.push(("", text));
            }
        }
        found.extend(omitted_topics(self).map(|text| ("", text)));
        found.extend(gaps(self).map(|text| ("", text)));
        found.extend(idle(self).map(|text| ("", text)));
        let cause = found.first().map_or("unknown", |(cause, _)| *cause).to_owned();
        let sentences: Vec<String> = found.into_iter().map(|(_, text)| text).collect();
        v1::ExplainGroupResponse { text: sentences.join(" "), cause }
    }

    fn kind(&self) -> v1::GroupKind {
        self.now.group.as_ref().map_or(v1::GroupKind::Unspecified, v1::GroupSummary::kind)
    }

    fn is_rebalancing(&self) -> bool {
        self.now.group.as_ref().is_some_and(|group| group.state() == v1::GroupState::Rebalancing)
    }

    /// Whether the committed offset is the same in both descriptions.
    fn stands_still(&self, now: &v1::PartitionLag) -> bool {
        let id = PartitionId::of_fields(&now.topic_id, now.partition);
        let before = id.and_then(|id| self.before.partitions.get(&id));
        before.is_some_and(|before| before.committed == now.committed_offset)
    }

    /// The partitions of a member that have uncommitted records.
    fn waiting_of(&self, member: &str) -> Vec<String> {
        let of_member = self.now.partitions.iter().filter(|one| one.member_id == member);
        of_member.filter(|one| one.lag_records.is_some_and(|records| records > 0)).map(name).collect()
    }
}

fn name(partition: &v1::PartitionLag) -> String {
    format!("{}:{}", partition.topic, partition.partition)
}

fn names(topics: &[v1::TopicPartitions]) -> Vec<String> {
    let all = topics.iter().flat_map(|topic| topic.partitions.iter().map(|number| (&topic.topic, number)));
    all.map(|(topic, number)| format!("{topic}:{number}")).collect()
}

/// A member with what helps an operator to find it: `"m-1" (billing at 10.0.0.7)`.
fn who(member: &v1::MemberDescription) -> String {
    let id = if member.instance_id.is_empty() { &member.member_id } else { &member.instance_id };
    match (member.client_id.as_str(), member.client_host.as_str()) {
        ("", "") => format!("{id:?}"),
        ("", host) => format!("{id:?} (at {host})"),
        (client, host) => format!("{id:?} ({client} at {host})"),
    }
}

fn no_members(seen: &GroupHistory<'_>) -> Option<String> {
    let handles_anyway = || matches!(judge(seen, false).0, "catching_up" | "falling_behind");
    if !seen.now.members.is_empty() || (seen.kind() == v1::GroupKind::Offsets && handles_anyway()) {
        return None;
    }
    let behind: Vec<&v1::PartitionLag> =
        seen.now.partitions.iter().filter(|one| one.lag_records.is_some_and(|records| records > 0)).collect();
    let records = behind.iter().filter_map(|one| one.lag_records).sum();
    let oldest = behind.iter().filter_map(|one| one.lag_ms).max();
    let is_lag_unknown = |one: &v1::PartitionLag| one.lag_records.is_none() || is_beyond_end(one);
    let is_partial = seen.now.omits_topics || seen.now.partitions.iter().any(is_lag_unknown);
    let waits = match oldest {
        Some(ms) => format!(
            " {}{} in {} {}, the oldest for {}. Start a consumer.",
            if is_partial { "At least " } else { "" },
            count(records, "record"),
            count(behind.len() as i64, "partition"),
            if records == 1 { "waits" } else { "wait" },
            time(ms)
        ),
        None if is_partial => String::new(),
        None => " No records are waiting.".to_owned(),
    };
    Some(format!("The group has no members, so no records are being consumed.{waits}"))
}

fn no_partitions(seen: &GroupHistory<'_>) -> Option<String> {
    let members = &seen.now.members;
    let has = |member: &v1::MemberDescription| !member.assigned.is_empty() || !member.releasing.is_empty();
    if members.is_empty() || members.iter().any(has) || seen.is_rebalancing() || seen.now.omits_topics {
        return None;
    }
    let subscriptions = members.iter().filter_map(|member| member.subscription.as_ref());
    let mut wanted: Vec<String> = subscriptions
        .flat_map(|one| one.topics.iter().chain(Some(&one.pattern).filter(|pattern| !pattern.is_empty())))
        .map(|text| format!("{text:?}"))
        .collect();
    wanted.sort_unstable();
    wanted.dedup();
    let wanted = if wanted.is_empty() { "nothing".to_owned() } else { list(&wanted) };
    Some(format!(
        "The group has {} but no partitions to assign: the subscription is {wanted}, and no such topic \
         exists. Check the names with `caudal topic list`.",
        count(members.len() as i64, "member")
    ))
}

fn partition_unavailable(seen: &GroupHistory<'_>) -> Option<String> {
    let silent: Vec<&v1::PartitionLag> =
        seen.now.partitions.iter().filter(|partition| partition.error.is_some()).collect();
    let error = silent.first()?.error.as_ref()?;
    let all: Vec<String> = silent.iter().map(|partition| name(partition)).collect();
    Some(format!("Cannot read {}: {}.", list(&all), error.message))
}

fn omitted_topics(seen: &GroupHistory<'_>) -> Option<String> {
    let text = "The group reads topics that you may not describe, so its lag in those is unknown.";
    seen.now.omits_topics.then(|| text.to_owned())
}

/// The offsets between the committed one and the start of the log.
fn deleted_offsets(partition: &v1::PartitionLag) -> Option<Range<i64>> {
    let deleted = partition.committed_offset?..partition.log_start;
    (!deleted.is_empty()).then_some(deleted)
}

fn deleted_unread(seen: &GroupHistory<'_>) -> Option<String> {
    let mut deleted = Vec::new();
    let mut skipped = Vec::new();
    for partition in &seen.now.partitions {
        let Some(Range { start, end }) = deleted_offsets(partition) else { continue };
        let id = PartitionId::of_fields(&partition.topic_id, partition.partition);
        let is_recovered = id.is_some_and(|id| seen.recovered.contains(&id));
        let places = if is_recovered { &mut skipped } else { &mut deleted };
        places.push(format!("{} from offset {} to {}", name(partition), number(start), number(end - 1)));
    }

    let mut sentences = Vec::new();
    if !deleted.is_empty() {
        sentences.push(format!(
            "The records of {} were deleted unread: retention or a trim has passed the committed offset.",
            list(&deleted)
        ));
    }
    // The log does not record which of the offsets before its start had records.
    if !skipped.is_empty() {
        sentences.push(format!(
            "There are no records in {}, between the committed offset and the start of the log. A recovery, a restore or \
             a migration has taken place there, and may have skipped offsets that never had a record. Any records among \
             them were lost or deleted unread.",
            list(&skipped)
        ));
    }

    (!sentences.is_empty()).then(|| {
        format!(
            "{} A consumer stops there unless it resets its position (out_of_range in the SDK, auto.offset.reset in Kafka \
             clients). To continue at the first remaining record, stop the members and run `caudal group seek GROUP \
             --topic TOPIC:PARTITION --to start --execute`.",
            sentences.join(" ")
        )
    })
}

/// Deleted records are the cause if a member holds such a partition and has not moved on.
fn stuck_before_log_start(seen: &GroupHistory<'_>) -> Option<String> {
    let is_stuck = |now: &v1::PartitionLag| {
        !now.member_id.is_empty() && seen.stands_still(now) && deleted_offsets(now).is_some()
    };
    deleted_unread(seen).filter(|_| seen.now.partitions.iter().any(is_stuck))
}

/// The end is unknown if the partition's leader has not responded.
fn is_beyond_end(partition: &v1::PartitionLag) -> bool {
    partition.error.is_none() && partition.committed_offset > Some(partition.high_watermark)
}

fn beyond_end(seen: &GroupHistory<'_>) -> Option<String> {
    let mut places = Vec::new();
    for partition in seen.now.partitions.iter().filter(|partition| is_beyond_end(partition)) {
        let committed = number(partition.committed_offset?);
        let end = number(partition.high_watermark);
        places.push(format!("{} (committed {committed}, end {end})", name(partition)));
    }

    (!places.is_empty()).then(|| {
        format!(
            "The committed offset is beyond the end of the log in {}, so the lag is unknown. The offset may come from \
             another cluster, or the log may have lost records. A consumer stops there or resets its position, and once \
             the log has grown that far, it skips the earlier records. To choose the position, stop the members and run \
             `caudal group seek GROUP --topic TOPIC:PARTITION --execute` with `--to start` or `--to end`.",
            list(&places)
        )
    })
}

/// A new leader may report an earlier end for a moment, so this is the cause only if the group has not moved either.
fn stuck_beyond_end(seen: &GroupHistory<'_>) -> Option<String> {
    let is_stuck = |now: &v1::PartitionLag| is_beyond_end(now) && seen.stands_still(now);
    beyond_end(seen).filter(|_| seen.now.partitions.iter().any(is_stuck))
}

fn open_transaction(seen: &GroupHistory<'_>) -> Option<String> {
    (!seen.blocked.partitions.is_empty()).then(|| seen.blocked.text.clone())
}

fn releasing(seen: &GroupHistory<'_>) -> Option<String> {
    let holding = seen.now.members.iter().filter(|member| !member.releasing.is_empty());
    let each = holding.map(|member| {
        let heard = time(i64::try_from(member.silent_ms).unwrap_or(i64::MAX));
        format!("{} to release {} (last heartbeat {heard} ago)", who(member), list(&names(&member.releasing)))
    });
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| format!("The other members are waiting for member {}.", list(&each)))
}

fn not_polling(seen: &GroupHistory<'_>) -> Option<String> {
    let late = seen.now.members.iter().filter_map(|member| {
        let waiting = seen.waiting_of(&member.member_id);
        let since = |ms: u64| time(i64::try_from(ms).unwrap_or(i64::MAX));
        match member.polled_ms_ago {
            _ if waiting.is_empty() => None,
            _ if member.silent_ms >= SILENT_MS => {
                let silent = since(member.silent_ms);
                let then = "its partitions will be reassigned when its session expires";
                Some(format!(
                    "Member {} holds {} and has sent no heartbeat for {silent}: {then}.",
                    who(member),
                    list(&waiting)
                ))
            }
            Some(ms) if ms >= NOT_POLLING_MS => {
                let polled = since(ms);
                let then = "its application is hung, or is still processing earlier records";
                Some(format!(
                    "Member {} holds {} and has not polled for {polled}: {then}.",
                    who(member),
                    list(&waiting)
                ))
            }
            _ => None,
        }
    });
    let late: Vec<String> = late.collect();
    (!late.is_empty()).then(|| late.join(" "))
}

fn stuck(seen: &GroupHistory<'_>) -> Option<String> {
    let stands = seen.now.partitions.iter().filter(|now| deleted_offsets(now).is_none()).filter_map(|now| {
        let id = PartitionId::of_fields(&now.topic_id, now.partition)?;
        let before = seen.before.partitions.get(&id).filter(|_| !seen.blocked.partitions.contains(&id))?;
        let waits = !now.member_id.is_empty() && now.lag_records.is_some_and(|records| records > 0);
        let for_ms = before.stood_ms.min(now.lag_ms?);
        let at = now.committed_offset.unwrap_or(now.log_start).max(now.log_start);
        (waits && before.committed == now.committed_offset && for_ms >= STUCK_MS).then_some((now, at, for_ms))
    });
    stands.clone().next()?;
    // Without a commit, the member's position is unknown: it may well wait at the end.
    let stands = stands.filter(|(now, ..)| now.committed_offset.is_some());
    let Some((worst, at, for_ms)) = stands.clone().max_by_key(|(_, _, for_ms)| *for_ms) else {
        return no_commit(seen);
    };
    let others = match stands.count() - 1 {
        0 => String::new(),
        more => format!(", as well as {}", count(more as i64, "other partition")),
    };
    let holder = seen.now.members.iter().find(|member| member.member_id == worst.member_id).map(who);
    Some(format!(
        "{} has been stuck at offset {} for {}{others}: member {} holds it but is not committing. Check that \
         consumer for errors; to skip the record, stop the members and seek the group forward by one \
         record.",
        name(worst),
        number(at),
        time(for_ms),
        holder.unwrap_or_else(|| format!("{:?}", worst.member_id)),
    ))
}

/// Partitions with records, which a member holds without ever having committed.
fn no_commit(seen: &GroupHistory<'_>) -> Option<String> {
    let held =
        seen.now.partitions.iter().filter(|one| !one.member_id.is_empty() && one.committed_offset.is_none());
    let all: Vec<String> =
        held.filter(|one| one.lag_records.is_some_and(|records| records > 0)).map(name).collect();
    (!all.is_empty()).then(|| {
        format!(
            "Nothing is committed for {}, so the lag counts from the start of the log. A Kafka consumer with \
             auto.offset.reset=latest, which is the default, skips those records and waits at the end; set it to earliest \
             to read them. Otherwise, check that the consumer handles its first record and commits.",
            list(&all)
        )
    })
}

fn rebalancing(seen: &GroupHistory<'_>) -> Option<String> {
    seen.is_rebalancing().then(|| "The group is rebalancing.".to_owned())
}

/// Skipped offsets right after the committed ones: no cause, but records may be lost. The lag counts from the next record.
fn gaps(seen: &GroupHistory<'_>) -> Option<String> {
    let each = seen.now.partitions.iter().filter(|one| !one.is_gap_expected).filter_map(|one| {
        let (from, next) = (one.committed_offset?.max(one.log_start), one.next_offset?);
        (from < next).then(|| format!("{} from {} to {}", name(one), number(from), number(next - 1)))
    });
    let each: Vec<String> = each.collect();
    (!each.is_empty()).then(|| {
        format!(
            "There is a gap in the offsets of {}. A restore or a failover leaves one, and so does a loss. If \
             `caudal cluster health` reports lost records, Kafka consumers stop there until you run `caudal cluster accept-loss`. Otherwise they \
             continue after the gap.",
            list(&each)
        )
    })
}

/// Members that have no partition while others have some: no cause, but often a surprise.
fn idle(seen: &GroupHistory<'_>) -> Option<String> {
    // The partitions of omitted topics are missing from the assignments.
    if seen.now.omits_topics {
        return None;
    }

    let members = &seen.now.members;
    let without = members.iter().filter(|one| one.assigned.is_empty() && one.releasing.is_empty()).count();
    (without > 0 && without < members.len() && !seen.is_rebalancing()).then(|| {
        let all = count(members.len() as i64, "member");
        format!("{without} of {all} have no partition: there are more members than partitions to assign.")
    })
}

#[cfg(test)]
mod tests;
