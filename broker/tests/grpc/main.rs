//! The services as a client meets them: what they promise, and each bad input.

#![allow(clippy::unwrap_used, reason = "what fails in a test's helper fails the test")]

mod bad_bytes;
mod bad_groups;
mod bad_requests;
mod broker;
mod cluster;
mod crowds;
mod decoders;
mod groups;
mod http2;
mod lifecycle;
mod long_poll;
mod member;
mod reflection;
mod streams;
mod topics;
