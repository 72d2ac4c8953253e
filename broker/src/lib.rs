//! The Caudal broker as a library: [`server`] starts and stops it. The crates below it are re-exported for the CLI and the tests.
//!
//! From the bottom up (`docs/internals/architecture.md`):
//! * [`ids`], [`refusal`], [`rights`], [`nearest`], [`trusted_time`]: what all others use;
//! * [`mod@log`]: segments on the disk; [`state`]: topics, groups, producers; [`consensus`]: one Raft group;
//! * [`node`]: the decisions of one shard; [`shard`]: those decisions with their logs;
//! * [`runtime`]: threads, clock, sockets, the disk; [`config`]: the settings;
//! * [`api`]: the interface for listeners; [`grpc`], [`kafka`], [`kinesis`], [`pubsub`], [`schemas`] and [`http`]: the listeners.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

pub mod limits;
pub mod server;

pub use caudal_broker_api as api;
pub use caudal_broker_api_queues as queues;
pub use caudal_broker_base::{ids, nearest, refusal, rights, trusted_time};
pub use caudal_broker_config as config;
pub use caudal_broker_grpc as grpc;
pub use caudal_broker_http as http;
pub use caudal_broker_kafka as kafka;
pub use caudal_broker_kinesis as kinesis;
pub use caudal_broker_log as log;
pub use caudal_broker_monitoring as monitoring;
pub use caudal_broker_node::{self as node, consensus};
pub use caudal_broker_pubsub as pubsub;
pub use caudal_broker_runtime as runtime;
pub use caudal_broker_schemas as schemas;
pub use caudal_broker_shard as shard;
pub use caudal_broker_state as state;
