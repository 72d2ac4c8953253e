//! The sessions of group members: when each was last heard, which ones are late to release partitions, and which requests wait
//! for changes. Only the leader knows this, in ticks. Each member is checked only when its deadline may have passed.

use std::collections::BTreeMap;
use std::sync::Arc;

use caudal_broker_state::{GroupCommand, Membership};
use caudal_proto::name::GroupName;

use crate::Ticket;
use crate::limits::{EXPIRY_RETRY_TICKS, TICK_MS, WATCHES_PER_MEMBER_MAX};

/// All members, by group.
#[derive(Default)]
pub(super) struct Sessions {
    groups: BTreeMap<GroupName, BTreeMap<Arc<str>, Session>>,
    /// The members to check at each tick.
    due: BTreeMap<u64, Vec<(GroupName, Arc<str>)>>,
}

struct Session {
    since: i32,
    away: bool,
    /// Ticks without a heartbeat after which it expires.
    timeout: u64,
    /// The tick of its last heartbeat.
    heard: u64,
    /// The epoch at which it was told to release partitions, and the deadline for that, in ticks.
    release: Option<(i32, u64)>,
    /// The tick at which it reported how long ago its application had polled, and that time in ms.
    polled: Option<(u64, u64)>,
    /// The tick at which it is checked next.
    look_at: u64,
    /// After an expiry had no effect, no other one is proposed before this tick.
    retry_expiry_at: u64,
    /// Its expiry is proposed but not applied.
    expiry_pending: bool,
    /// The requests that wait for a change of its epoch, the oldest first.
    watches: Vec<Ticket>,
}

impl Session {
    fn deadline(&self) -> u64 {
        let silent = self.heard + self.timeout;
        self.release.map_or(silent, |(_, late)| silent.min(late)).max(self.retry_expiry_at)
    }
}

/// Rounded up, so that these ticks never take less than `ms`.
fn ticks(ms: u32) -> u64 {
    u64::from(ms).div_ceil(TICK_MS) + 1
}

impl Sessions {
    /// Takes in the state of a member at a tick. The session begins anew if the membership is new, or a static member returns.
    pub(super) fn note(&mut self, known: &Membership, tick: u64) {
        let members = self.groups.entry(known.group.clone()).or_default();
        let session = members.entry(Arc::clone(&known.member)).or_insert_with(|| Session {
            since: known.since,
            away: false,
            timeout: 0,
            heard: tick,
            release: None,
            polled: None,
            look_at: u64::MAX,
            retry_expiry_at: 0,
            expiry_pending: false,
            watches: Vec::new(),
        });
        if session.since != known.since || known.away != session.away {
            session.heard = tick;
        }
        (session.since, session.away, session.timeout) =
            (known.since, known.away, ticks(known.session_timeout_ms));
        let release = session.release.filter(|(epoch, _)| Some(*epoch) == known.releasing_since);
        session.release = release
            .or_else(|| known.releasing_since.map(|epoch| (epoch, tick + ticks(known.rebalance_timeout_ms))));
        let at = session.deadline();
        if at < session.look_at {
            session.look_at = at;
            self.due.entry(at).or_default().push((known.group.clone(), Arc::clone(&known.member)));
        }
    }

    /// Removes a member. Returns the requests that waited for its changes.
    pub(super) fn forget(&mut self, group: &GroupName, member: &str) -> Vec<Ticket> {
        let Some(members) = self.groups.get_mut(group) else { return Vec::new() };
        let gone = members.remove(member);
        if members.is_empty() {
            self.groups.remove(group);
        }
        gone.map(|session| session.watches).unwrap_or_default()
    }

    /// Notes a heartbeat of a member.
    pub(super) fn heard(&mut self, group: &GroupName, member: &str, polled_ms_ago: Option<u64>, tick: u64) {
        if let Some(session) = self.groups.get_mut(group).and_then(|members| members.get_mut(member)) {
            session.heard = tick;
            session.polled = polled_ms_ago.map(|ms| (tick, ms)).or(session.polled);
        }
    }

    /// Called when a proposed expiry was applied. If the member still exists, it had no effect.
    pub(super) fn decided(&mut self, group: &GroupName, member: &str) {
        if let Some(session) = self.groups.get_mut(group).and_then(|members| members.get_mut(member)) {
            session.expiry_pending = false;
        }
    }

    /// Whether the expiry of a member is proposed: until it is applied, no answer may say that the membership goes on.
    pub(super) fn is_expiring(&self, group: &GroupName, member: &str) -> bool {
        let session = self.groups.get(group).and_then(|members| members.get(member));
        session.is_some_and(|session| session.expiry_pending)
    }

    /// How long a member has been silent, and how long ago its application last polled, in ms.
    pub(super) fn silence(&self, group: &GroupName, member: &str, tick: u64) -> (u64, Option<u64>) {
        let session = self.groups.get(group).and_then(|members| members.get(member));
        let since = |then: u64| tick.saturating_sub(then) * TICK_MS;
        let silent = session.map_or(0, |session| since(session.heard));
        (silent, session.and_then(|session| session.polled).map(|(then, ms)| ms.saturating_add(since(then))))
    }

    /// Adds a request that waits for a change of a member. If there are too many, the oldest is returned: a client that
    /// reconnects again and again leaves old ones behind.
    pub(super) fn watch(&mut self, group: &GroupName, member: &str, ticket: Ticket) -> Option<Ticket> {
        let Some(session) = self.groups.get_mut(group).and_then(|members| members.get_mut(member)) else {
            return Some(ticket);
        };
        session.watches.push(ticket);
        (session.watches.len() > WATCHES_PER_MEMBER_MAX).then(|| session.watches.remove(0))
    }

    /// Called when a member has changed. Returns the requests that waited for it.
    pub(super) fn take_watches(&mut self, group: &GroupName, member: &str) -> Vec<Ticket> {
        let session = self.groups.get_mut(group).and_then(|members| members.get_mut(member));
        session.map(|session| std::mem::take(&mut session.watches)).unwrap_or_default()
    }

    /// Takes all requests that wait for changes.
    pub(super) fn take_all_watches(&mut self) -> Vec<Ticket> {
        let sessions = self.groups.values_mut().flat_map(BTreeMap::values_mut);
        sessions.flat_map(|session| std::mem::take(&mut session.watches)).collect()
    }

    /// The commands that remove members whose deadline has passed by this tick; [`Sessions::decided`] must follow for each. If
    /// one has no effect, it is returned again a little later.
    pub(super) fn expired(&mut self, tick: u64) -> Vec<GroupCommand> {
        let mut expired = Vec::new();
        while let Some(entry) = self.due.first_entry().filter(|entry| *entry.key() <= tick) {
            let (at, members) = entry.remove_entry();
            for (group, member) in members {
                let session = self.groups.get_mut(&group).and_then(|members| members.get_mut(&member));
                // The member may have been checked earlier, or been replaced by another one with its id.
                let Some(session) = session.filter(|session| session.look_at == at) else { continue };
                session.look_at = session.deadline();
                if session.look_at <= tick && session.expiry_pending {
                    session.look_at = tick + EXPIRY_RETRY_TICKS;
                } else if session.look_at <= tick {
                    let silent = session.heard + session.timeout <= tick;
                    let releasing_since = session.release.map(|(epoch, _)| epoch).filter(|_| !silent);
                    let (group, member, since) = (group.clone(), Arc::clone(&member), session.since);
                    expired.push(GroupCommand::Expire { group, member, since, releasing_since });
                    session.retry_expiry_at = tick + EXPIRY_RETRY_TICKS;
                    session.expiry_pending = true;
                    session.look_at = session.retry_expiry_at;
                }
                self.due.entry(session.look_at).or_default().push((group, member));
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, since: i32) -> Membership {
        Membership {
            group: GroupName::new("g").unwrap(),
            member: name.into(),
            since,
            session_timeout_ms: 1_000,
            releasing_since: None,
            rebalance_timeout_ms: 5_000,
            away: false,
        }
    }

    /// The ticks up to `last` at which a member expires, and the epoch at which it failed to release partitions, if that is
    /// why.
    fn expiries(sessions: &mut Sessions, ticks: std::ops::RangeInclusive<u64>) -> Vec<(u64, Option<i32>)> {
        let at = |tick| sessions.expired(tick).into_iter().map(move |command| (tick, command));
        let all: Vec<(u64, GroupCommand)> = ticks.flat_map(at).collect();
        let by = |(tick, command)| match command {
            GroupCommand::Expire { releasing_since, .. } => (tick, releasing_since),
            other => panic!("{other:?}"),
        };
        all.into_iter().map(by).collect()
    }

    #[test]
    fn a_member_expires_when_it_was_silent_for_its_whole_session_and_no_sooner() {
        let mut sessions = Sessions::default();
        let known = member("a", 1);
        sessions.note(&known, 100);
        sessions.heard(&known.group, "a", None, 105);
        assert_eq!(expiries(&mut sessions, 100..=115), []);
        assert!(!sessions.is_expiring(&known.group, "a"));
        assert_eq!(expiries(&mut sessions, 116..=120), [(116, None)], "1,000 ms, and the tick it spoke in");
        assert!(sessions.is_expiring(&known.group, "a"));
        // The expiry is returned once. Until it is applied, heartbeats do not renew the session.
        assert_eq!(expiries(&mut sessions, 121..=200), []);
        sessions.heard(&known.group, "a", None, 200);
        assert!(sessions.is_expiring(&known.group, "a"));
        // The expiry had no effect: it is returned again, unless the member sends a heartbeat.
        sessions.decided(&known.group, "a");
        assert!(!sessions.is_expiring(&known.group, "a"));
        assert_eq!(expiries(&mut sessions, 201..=215), [(211, None)]);
        sessions.decided(&known.group, "a");
        let again = 211 + EXPIRY_RETRY_TICKS;
        assert_eq!(expiries(&mut sessions, 216..=again), [(again, None)]);
        sessions.heard(&known.group, "a", None, again);
        sessions.decided(&known.group, "a");
        assert_eq!(expiries(&mut sessions, again + 1..=again + 10), []);
        assert!(sessions.forget(&known.group, "a").is_empty());
        assert_eq!(expiries(&mut sessions, again + 11..=again + 500), []);
    }

    #[test]
    fn who_speaks_and_lets_nothing_go_expires_too() {
        let mut sessions = Sessions::default();
        let known = Membership { releasing_since: Some(4), ..member("a", 1) };
        sessions.note(&known, 0);
        let mut found = Vec::new();
        for tick in 1..=60 {
            sessions.heard(&known.group, "a", None, tick);
            // Changes of other members do not extend its deadline.
            sessions.note(&known, tick);
            found.extend(expiries(&mut sessions, tick..=tick));
        }
        assert_eq!(found, [(51, Some(4))]);
        let mut sessions = Sessions::default();
        sessions.note(&known, 0);
        sessions.note(&member("a", 1), 40);
        sessions.heard(&known.group, "a", None, 50);
        assert_eq!(expiries(&mut sessions, 41..=60), [], "it has let go");
    }

    #[test]
    fn a_membership_that_begins_anew_has_a_whole_session() {
        let mut sessions = Sessions::default();
        sessions.note(&member("a", 1), 0);
        sessions.note(&member("a", 1), 8);
        assert_eq!(
            expiries(&mut sessions, 0..=11),
            [(11, None)],
            "others changed something, it did not speak"
        );
        let mut sessions = Sessions::default();
        sessions.note(&member("a", 1), 0);
        sessions.note(&member("a", 2), 8);
        assert_eq!(expiries(&mut sessions, 0..=19), [(19, None)]);
        let mut sessions = Sessions::default();
        sessions.note(&member("a", 1), 0);
        sessions.note(&Membership { away: true, ..member("a", 1) }, 8);
        assert_eq!(expiries(&mut sessions, 0..=19), [(19, None)], "it has gone and comes back");
    }

    #[test]
    fn few_wait_for_news_of_one_member() {
        let mut sessions = Sessions::default();
        let known = member("a", 1);
        assert_eq!(sessions.watch(&known.group, "a", 9), Some(9), "there is no such member");
        sessions.note(&known, 0);
        let most = WATCHES_PER_MEMBER_MAX as u64;
        assert!((0..most).all(|ticket| sessions.watch(&known.group, "a", ticket).is_none()));
        assert_eq!(sessions.watch(&known.group, "a", most), Some(0));
        assert_eq!(sessions.take_watches(&known.group, "a"), (1..=most).collect::<Vec<_>>());
        assert!(sessions.take_all_watches().is_empty());
    }
}
