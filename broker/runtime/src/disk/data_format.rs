//! Raises the format of the data directory when the cluster activates a format level, so that a release without that level refuses
//! to start. Otherwise it could do harm before it reads the level: 0.2.0 would apply retention to a compacted topic.

use std::path::PathBuf;
use std::time::Duration;

use caudal_broker_log::raise_format;
use caudal_broker_state::{FLOOR_LEVEL, LEVEL};
use tokio::time::sleep;

use super::journaling::JournalPermit;
use crate::limits::{SECOND_TICKS, TICK_MS};
use crate::views::Views;

/// The levels that change the format of the data directory, each with that format.
const FORMATS: [(u32, u32); 2] = [(FLOOR_LEVEL, JOURNAL_FORMAT), (5, 4)];

const _: () = assert!(FORMATS[FORMATS.len() - 1].0 == LEVEL, "a new level needs a new format");

/// Every release that accepts this format replays the journal.
const JOURNAL_FORMAT: u32 = 3;

/// The format of a running broker's data directory.
#[derive(Debug)]
pub struct DataFormat {
    root: PathBuf,
    written: u32,
    journal: JournalPermit,
    is_failure_logged: bool,
}

impl DataFormat {
    /// For the data directory `root`.
    pub fn new(root: PathBuf, journal: JournalPermit) -> DataFormat {
        DataFormat { root, written: 0, journal, is_failure_logged: false }
    }

    /// Writes the format of the level in use, unless that has been done.
    pub async fn raise(&mut self, views: &Views) {
        let in_use = views.catalog().level_in_use();
        let due = FORMATS.into_iter().rfind(|&(level, format)| level <= in_use && format > self.written);
        let Some((_, format)) = due else { return };
        let root = self.root.clone();
        match tokio::task::spawn_blocking(move || raise_format(&root, format)).await {
            Ok(Err(error)) if !std::mem::replace(&mut self.is_failure_logged, true) => {
                tracing::warn!(
                    "cannot raise the format of the data directory: {error}; this will be retried"
                );
            }
            Ok(Ok(())) => self.written = format,
            _ => {}
        }
        if self.written >= JOURNAL_FORMAT {
            self.journal.give();
        }
    }

    /// Never returns.
    pub async fn watch(mut self, views: &Views) {
        while FORMATS.iter().any(|&(_, format)| format > self.written) {
            sleep(Duration::from_millis(SECOND_TICKS * TICK_MS / 2)).await;
            self.raise(views).await;
        }
        std::future::pending().await
    }
}
