//! The data of every release opens in every later commit, and the programs of the latest release keep working.
//!
//! `releases/COMMIT/` holds what that commit's own broker wrote. It is never changed. `RELEASE=COMMIT` records the binary under
//! test as a new one. This is a module of the system suite.

mod active_index;
mod archives;
mod backup;
mod balancer;
mod brokers;
mod contents;
mod damaged_backup;
mod data;
mod delayed;
mod delayed_jobs;
mod features;
mod holdings;
mod http_ids;
mod journal;
mod kafka_groups;
mod levels;
mod losses;
mod migration;
mod old_producers;
mod programs;
mod pruned_backup;
mod quarantine;
mod raw;
mod releases;
mod schemas;
mod secured;
mod set_aside;
mod site;
mod tiered;
mod written;
