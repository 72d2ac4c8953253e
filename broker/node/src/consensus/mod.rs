//! One replica of a Raft group, around the `raft` crate.
//!
//! ```text
//!   node ── propose, tick, step ──▶ Replica ── ready() ──▶ Ready {entries, hard state, messages, committed}
//!     ▲                               │                        │
//!     └───── persisted(number) ◀──────┼──── disk ◀─────────────┘
//!                                     ▼
//!                                   Store: what Raft may ask of the log, answered from memory
//! ```
//!
//! # Invariants
//! * [`Replica::persisted`] means *synced*, whatever the durability of the topic.
//! * A vote or an append answer leaves only after the sync of its `Ready` and of all before it. If a `Ready` changes
//!   term or vote, none of its messages leaves before it is durable. Heartbeat answers alone may overtake a sync that
//!   changes neither.
//! * Raft reads no payload from the disk: where it only uses index, term and type, the store returns entries without payload.
//! * An append carries the chain value of the entry before it. A follower with a different one has another log, and stops
//!   before it accepts any entry.
//! * One entry is one record batch; its base offset is in the entry's context, so that no translation between index and offset
//!   is needed. Entries that Raft makes by itself take offset and time from the entry before.

mod catch_up;
mod context;
mod doubt;
mod draws;
mod entry_ends;
mod group;
mod guard;
mod messages;
mod pace;
mod proven;
mod recent;
mod replica;
mod store;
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
