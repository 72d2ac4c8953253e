//! The deterministic state machines, which give commands their meaning.
//!
//! * [`Catalog`]: topics, partitions, placement, configuration, brokers, users. The commands of the control partition change it,
//!   in the same way on every replica.
//! * [`Producers`]: the idempotent producers of a partition, computed from its batches.
//! * [`Groups`]: consumer groups, with their members, assignments and committed offsets. Each coordinator partition has its
//!   own, with its own requests, commands and rounds.
//!
//! On the leader, [`Catalog::plan`] checks a [`Request`] and turns it into a [`Command`]. Raft replicates it, and
//! [`Catalog::apply`] applies it on every replica of the control partition.
//!
//! # What "deterministic" demands
//!
//! The same entries in the same order give the same state, replies and deltas, on every machine and in every run:
//!
//! * nothing here reads a clock, draws a random number, reads the environment, or iterates in hash order: the id of a topic,
//!   the time of a batch and the available nodes are arguments, or in the command;
//! * a command carries resolved values: no default is looked up when it is applied, because brokers may have different ones.
//!   Only ids that the catalog counts itself (replicas, producers, nodes) are taken then;
//! * conditions that may have changed between plan and apply are checked again; if one does not hold, the reply is a refusal;
//! * a command of an unknown kind or a newer level is an error that stops the partition: skipping it would make replicas
//!   differ. So a level is used only once every broker has announced that it supports it, and the catalog says so
//!   ([`Catalog::level_in_use`]). What applying a command does is part of its level, limits included;
//! * snapshots have a level too, and a field that is missing in an old one has a fixed meaning.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod accepted_losses;
mod access;
mod balancing;
mod budgets;
mod catalog;
pub mod classic_consumers;
mod command;
mod groups;
mod level;
pub mod limits;
mod member;
mod placement;
mod producer_ids;
mod producers;
mod rebuild;
mod recovery;
mod remote;
mod request;
mod topic;
mod topic_config;
mod topic_defaults;
mod topic_wire;
mod transactions;

pub use access::{
    AUDIT_TOPIC, Access, AccessChange, AccessChanged, Credential, Decision, EVERY, KeyKind, NewCredential,
    Password, Quota, Rule, Rules, SaltKey, SubjectKind, User, UserChange, UserKey,
};
pub use balancing::{
    BalancerChange, BalancerCommand, BalancerMode, BalancerRequest, BalancerSettings, MoveReason, Pin, Target,
};
pub use budgets::{Budgets, RegistrySettings};
pub use catalog::{
    Annotated, AnnotationChange, Annotations, Catalog, Delta, FIRST_CONTROL_REPLICA, FIRST_NODE,
    ReplicaLimit, SCHEMAS_TOPIC, SnapshotError, Takers, Throttle, ThrottleChange, skip_terms,
};
pub use command::{Alteration, Command, CommandError, Growth, NewPartitions, TopicSpec};
pub use groups::{
    Assignment, Assignor, Beat, CONSUMER, ClassicPhase, ClassicRequest, ClassicView, Commit, CommittedOffset,
    ConsumerMetadata, Conversion, ConvertedMember, GroupCommand, GroupDescription, GroupKind, GroupPlan,
    GroupReply, GroupRequest, GroupRound, GroupState, GroupSummary, Groups, GroupsApplied, GroupsContext,
    GroupsError, Joining, MemberDescription, MemberUpdate, MemberView, Membership, NewOffset, Resolution,
    ResolvedTopic, Subscription, SubscriptionField, TopicShape,
};
pub use level::KEY_SETTINGS_LEVEL;
pub use level::{FLOOR_LEVEL, LEVEL, POSTPONING_LEVEL, SCHEMA_LEASES_LEVEL};
pub use member::{Member, NewMember};
pub use producer_ids::random_producer_id;
pub use producers::{ProducerFrame, Producers, ProducersError, Verdict};
pub use rebuild::{
    BrokerReport, LogReport, PartitionWithoutQuorum, PlanError, RebuildPlan, RebuildSummary, RedirectedMove,
};
pub use recovery::{
    Condition, Evidence, Recovery, RecoverySpec, RemoteConflict, ReplicaReport, SuccessorReplica, Survivor,
};
pub use remote::{FoundTopic, RemoteChange, RemoteCommand, RemoteDeletion, RemoteRequest, Takeover};
pub use request::{
    Answered, ConfigChange, CreatedTopic, DeletedTopic, NewTopic, Plan, Registered, Reply, Request,
    TopicAlteration,
};
pub use topic::{PartitionPlacement, Topic};
pub use topic_config::ids::{IDS_SINCE, Route, is_maintained_setting};
pub use topic_config::key_index::{is_key_setting, key_setting_needs_upgrade};
pub use topic_config::validation::{SCHEMA_SUBJECT, SubjectStrategy, Validation, ValidationLevel};
pub use topic_config::{
    Accepts, ConfigSource, ConfigValue, Durability, Effect, IMPORT_SOURCE, KEYS as TOPIC_KEYS, Tiering,
    TopicConfig, TopicKey, Values as TopicValues, check as check_topic_value, removed_by_kafka,
    resolve as resolve_topic_values,
};
pub use topic_defaults::TopicDefaults;
pub use transactions::{
    IdLimits, OffsetCommit, Producer, TRANSACTIONAL_PRODUCER_IDS, TransactionCommand, TransactionDescription,
    TransactionEvent, TransactionReply, TransactionRequest, TransactionState, Transactions, is_newer,
    transactional_id,
};
