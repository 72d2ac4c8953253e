//! The interface between the broker and its listeners.
//!
//! A listener implements [`listener::Listener`]. It translates the requests of its protocol into calls of a
//! [`RequestContext`], a handle that is bound to one caller. The handle checks that caller's permissions, charges its quotas and
//! memory budgets, writes the audit trail, and forwards what another broker must decide. The modules have the types of those
//! calls:
//!
//! | module | calls |
//! |---|---|
//! | [`topics`] | find, list, describe |
//! | [`admin`] | create, alter and delete topics, users, keys and ACLs |
//! | [`records`] | append, fetch with a long poll, read as a stream, find an offset by time, trim |
//! | [`relay`] | produce, fetch and find offsets in partitions that other brokers lead |
//! | [`reads`] | get the latest record of a key, read a key's history or a whole topic |
//! | [`webhooks`] | verify and store a signed delivery |
//! | [`groups`] | membership, commits, lag, explanations, seek |
//! | [`schemas`] | register, find, delete, configure, export, import |
//! | [`access`] | authenticate, check a permission, wait for a quota |
//! | [`transactions`] | transactional producers, their offsets, and administration |
//! | [`cluster`] | brokers, leaders, problems, reassignments |
//! | [`redirect`] | end a connection, so that its client reaches another broker |
//! | [`budget`] | memory for requests and responses, and turns on the shard's thread |
//!
//! Queues and `Consume` streams are crates above this one, in `queues/` and `consume/`; [`extension`] has what only they may use.
//! [`server`] is for the code that starts a broker, and `services` has the background work. The modules are layers:
//! `docs/internals/architecture.md` lists all of them in their order.
//!
//! # Invariants
//! * A listener cannot reach a shard or the catalog, and cannot choose its caller's identity.
//! * Budgets are taken before the work begins, and a client's own limits are checked before those of all clients.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod access;
pub mod admin;
pub mod budget;
pub mod cluster;
mod context;
pub mod errors;
pub mod extension;
pub mod groups;
pub mod limits;
pub mod listener;
pub mod reads;
pub mod records;
pub mod redirect;
pub mod relay;
mod remote;
mod schema_log;
pub mod schemas;
pub mod server;
mod services;
mod shards;
mod statistics;
pub mod topics;
pub mod transactions;
pub mod webhooks;

pub use self::context::RequestContext;
pub use self::remote::passage::NotPassed;

/// The future of a large call. As an `async fn`, the call would be compiled again in every listener that awaits it.
pub type Boxed<'a, T> = std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>>;
