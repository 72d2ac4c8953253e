//! What the rings of tests share.
//!
//! * [`history`]: what clients did and saw, and the checker that judges it.
//! * [`handled`]: what the members of a group handled, and the checker that judges it.
//! * [`history_text`]: a history as lines of text, for processes of other languages.
//! * [`lying_fs`]: a file system that lies as disks do.
//! * [`seeded`]: chance from a seed.
//! * [`broker_bin`]: a broker as a process of its own, to start, kill and stop.
//! * [`cluster_bin`]: several of them as one cluster.
//! * [`cluster_key`]: a key for them, and connections over TLS.
//! * [`port`]: ports for listeners that must be known before their broker runs.
//! * [`suite`]: the switch between the short and the full form of a test.
//! * [`wait`]: waits for conditions.

pub mod broker_bin;
pub mod cluster_bin;
pub mod cluster_key;
pub mod handled;
pub mod history;
pub mod history_text;
pub mod lying_fs;
pub mod port;
pub mod seeded;
pub mod suite;
pub mod wait;
