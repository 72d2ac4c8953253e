//! The console of a cluster over HTTP: who reaches it, and what they may see.

mod exposure;
mod login;
mod permissions;
