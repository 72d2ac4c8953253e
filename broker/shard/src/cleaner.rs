//! The steps of a compaction, which a cleaner thread or the simulator runs.

mod key_map;
mod run;

pub use self::key_map::KeyMapConfig;
pub use self::run::{CleanTask, Stepped};
