//! The producers before a log's new beginning. They are in the index file of the last removed segment, which is old and seldom
//! cached, so the job that needs them reads it.

use std::path::Path;
use std::sync::Arc;

use crate::Fs;
use crate::producers::{ProducerFold, ProducerFrame};
use crate::segment::Sealed;

/// Where to find the producers before a log's new beginning.
#[derive(Clone, Default)]
pub struct EarlierProducers {
    /// Its files stay until the producers have been written.
    pub(crate) last_removed: Option<Arc<Sealed>>,
    /// Those in memory, in case its index file cannot be read. They include later batches, and may lack earlier ones.
    pub(crate) remembered: ProducerFold,
}

impl EarlierProducers {
    /// Those before another replica's log start, in log order.
    pub fn adopted(batches: &[ProducerFrame]) -> EarlierProducers {
        EarlierProducers { last_removed: None, remembered: ProducerFold::of(batches) }
    }

    /// Blocks while it reads from the directory of the log's generation.
    pub(crate) fn read(&self, fs: &dyn Fs, directory: &Path) -> ProducerFold {
        let Some(sealed) = &self.last_removed else { return self.remembered.clone() };
        match sealed.footer(fs, directory) {
            Some(contents) => contents.producers,
            None => self.remembered.until(sealed.tip.index),
        }
    }
}
