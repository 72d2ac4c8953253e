//! The handlers that only read.

mod addresses;
pub(crate) mod audit;
mod balancer;
pub(crate) mod dead_letters;
pub(crate) mod group;
pub(crate) mod groups;
mod jobs;
pub(crate) mod overview;
mod problems;
pub(crate) mod queue;
pub(crate) mod queues;
pub(crate) mod records;
pub(crate) mod schemas;
pub(crate) mod security;
pub(crate) mod settings;
mod storage;
pub(crate) mod topic;
pub(crate) mod topics;
mod totals;
pub(crate) mod transactions;
pub(crate) mod waiting;
pub(crate) mod webhooks;
