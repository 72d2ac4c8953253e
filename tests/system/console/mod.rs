//! The console of a cluster over HTTP: who reaches it, and what they may see.

mod dead_letters;
mod exposure;
mod login;
mod outages;
mod permissions;
mod records;
mod webhooks;
