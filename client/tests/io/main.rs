//! The client with a scripted broker in the same process: what must never be lost, written twice, or reordered.

#![expect(clippy::unwrap_used, reason = "what a helper does not find is the failure of its test")]

mod admin;
mod concurrent;
mod consumer;
mod fake;
mod group_admin;
mod groups;
mod interruptions;
mod logs;
mod members;
mod network;
mod producer;
mod publish;
mod retries;
mod security;
mod services;
mod small_batches;
