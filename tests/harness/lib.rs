//! What the rings of tests share.
//!
//! * [`history`]: what clients did and saw, and the checker that judges it.
//! * [`handled`]: what the members of a group handled, and the checker that judges it.
//! * [`history_text`]: a history as lines of text, for processes of other languages.
//! * [`lying_fs`]: a file system that lies as disks do.
//! * [`seeded`]: chance from a seed.
//! * [`Fixture`]: starts a [`Broker`] or a [`Cluster`], as processes to kill and restart.
//! * [`Cli`]: runs commands against them, each a [`Process`] with a clean [`environment`].
//! * [`cluster_key`]: a key for them, and connections over TLS.
//! * [`port`]: ports for listeners that must be known before their broker runs.
//! * [`suite`]: the switch between the short and the full form of a test.
//! * [`wait`]: waits for conditions.

pub mod broker_bin;
pub mod cli;
mod cluster_bin;
pub mod cluster_key;
pub mod environment;
mod fixture;
pub mod handled;
pub mod history;
pub mod history_text;
pub mod lying_fs;
pub mod port;
mod process;
pub mod seeded;
pub mod suite;
mod usable;
pub mod wait;

pub use broker_bin::Broker;
pub use cli::Cli;
pub use cluster_bin::Cluster;
pub use fixture::Fixture;
pub use process::{Lines, Output, Process, Signal};
