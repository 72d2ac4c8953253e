//! Consensus: one replica of a Raft group, around the `raft` crate.
//!
//! # Raft in Caudal
//!
//! Every partition is a Raft group, and so is the cluster's metadata. Its replicas elect a *leader* for a numbered *term*. The
//! leader appends *entries* to its log and sends them to the *followers*. An entry of the leader's term is *committed*, with all
//! before it, once a majority of the *voters* has synced it. A voter votes once in a term, and only for a log that is at least as
//! up to date as its own. Any two majorities share a voter, so every later leader has every committed entry. Uncommitted entries
//! may be replaced by those of a later leader.
//!
//! An entry is one record batch or one command, and the partition's segment files are the Raft log. Committing a batch copies
//! nothing: it moves the high watermark. Commands, such as those for topics and groups, are applied to a state machine.
//!
//! # What the library does
//!
//! The `raft` crate (ADR 3) decides, and does no I/O. No other module uses it. It provides:
//!
//! * elections, with a pre-vote, so that a replica that was cut off does not depose a working leader;
//! * the check by which a leader steps down when it no longer reaches a majority;
//! * replication: each follower's progress, flow control, the detection of conflicting entries, and the commit index;
//! * learners, and changes of the voters by joint consensus;
//! * leadership transfer, and the confirmation that a leader still leads (read index).
//!
//! # How it is driven
//!
//! The caller supplies time, messages and proposals. It then takes a [`Ready`], which says what to write, send and apply, and
//! reports later that the writes are synced. Several can be unsynced at a time, so a shard never waits for its disk, and
//! the partitions of a broker share their syncs. `replica.rs` has this loop, and `partition/turn.rs` calls it.
//! Paths that begin with `partition/` are relative to `broker/node/src/`.
//!
//! ```text
//!   node ── propose, tick, step ──▶ Replica ── ready() ──▶ Ready {entries, hard state, messages, committed}
//!     ▲                               │                        │
//!     └───── persisted(number) ◀──────┼──── disk ◀─────────────┘
//!                                     ▼
//!                                   Store: what Raft may ask of the log, answered from memory
//! ```
//!
//! # What Caudal adds, and why
//!
//! * **Consumers count records, whereas Raft counts entries.** Each entry carries its base offset and its time. See
//!   `context.rs`, `entry_ends.rs`.
//! * **The library reads its log synchronously, which would block a shard.** It reads from memory. Older entries are read
//!   on another thread, and sent on a separate connection. See `store.rs`, `recent.rs`, `catch_up.rs`.
//! * **The library's decoder is unsafe for hostile input (ADR 3).** Brokers exchange messages of our own, so it sees only
//!   changes of the voters, which a leader has encoded. See `wire.rs`.
//! * **A seed must replay a simulation.** Election timeouts come from that seed. See `draws.rs`.
//! * **Raft trusts that equal indexes and terms mean equal logs.** An append carries the checksum chain, which verifies that.
//!   See `messages.rs`.
//! * **Raft trusts that a synced entry is never lost.** A replica whose tail was damaged supports only a candidate that
//!   no other voter is ahead of (ADR 73). One that has lost its log returns under a new id. See `doubt.rs`,
//!   `docs/internals/cluster.md`.
//! * **A sync for each new commit index would be wasted.** The stored one may be old. At a restart, the log proves which
//!   changes of voters were committed. See `proven.rs`.
//! * **Memory topics acknowledge before the sync.** Replicas report their writes outside Raft. With paced syncs, a leader
//!   skips the offsets that may have been shown and lost (ADR 13). See `partition/write_progress.rs`, `pace.rs`,
//!   `guard.rs`.
//! * **A broker has thousands of groups, most of them idle.** Idle groups skip ticks and send fewer heartbeats (ADR 9).
//!   Those of a broker that is down elect sooner. See `partition/idle_timer.rs`, `partition/rest.rs`,
//!   `partition/time.rs`.
//! * **Raft does not say who should lead or vote.** The leader changes the voters to match the controller's placement,
//!   and transfers its leadership if another replica should have it. See `partition/leadership.rs`, `group.rs`,
//!   `handover.rs`.
//! * **Retention deletes entries that a follower still lacks.** The follower replaces its log by one that begins where
//!   the leader's does. See `partition/snapshot.rs`.
//!
//! # Invariants
//! * [`Replica::persisted`] means *synced*, whatever the durability of the topic.
//! * A vote or an append answer leaves only after the sync of its `Ready` and of all before it. If a `Ready` changes
//!   term or vote, none of its messages leaves before it is durable. Heartbeat answers alone may overtake a sync that
//!   changes neither.
//! * Raft reads no payload from the disk: where it only uses index, term and type, the store returns entries without payload,
//!   except for changes of the voters.
//! * An append carries the chain value of the entry before it, if that is in memory. A follower that has a different one in
//!   memory has another log, and stops before it accepts any entry.
//! * One entry is one record batch; its base offset is in the entry's context, so that no translation between index and offset
//!   is needed. Entries that Raft makes by itself take offset and time from the entry before.

mod catch_up;
mod context;
mod doubt;
mod draws;
mod entry_ends;
mod group;
mod guard;
mod handover;
mod messages;
mod pace;
mod proven;
mod recent;
mod replica;
mod store;
mod term_floor;
mod terms;
mod wire;

pub use catch_up::CatchUpRead;
pub(crate) use catch_up::CatchUpWindows;
pub(crate) use doubt::{election_call, reject_pre_vote};
pub use group::{Candidacy, Change, Follower, Role};
pub use guard::Guard;
pub use proven::proven_changes;
pub(crate) use recent::RecentBudget;
pub use replica::{LogRestart, Proposal, Ready, Replica};
pub use store::RaftStart;
pub use wire::{voters_from_peer, voters_to_peer};

/// The first index of every partition's log. Raft starts a replica without a log at 0. So an empty replica is always behind the
/// first entry and first gets a snapshot, which has the voters, offsets and producers.
pub const FIRST_INDEX: caudal_broker_base::ids::Index = caudal_broker_base::ids::Index(11);

/// The term of the entry before [`FIRST_INDEX`], which does not exist.
pub const FOUNDING_TERM: caudal_broker_base::ids::Term = caudal_broker_base::ids::Term(5);
