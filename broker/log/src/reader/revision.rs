//! Tells a cache when the records that it has read from a log may have been replaced.

use std::sync::{Arc, Weak};

use super::Reader;
use crate::shared::Shared;

/// It changes when a log is opened again or truncated. Appends, repairs, compaction and retention do not change it.
#[derive(Clone)]
pub struct Revision {
    log: Weak<Shared>,
    cuts: u64,
}

impl PartialEq for Revision {
    fn eq(&self, other: &Revision) -> bool {
        self.log.ptr_eq(&other.log) && self.cuts == other.cuts
    }
}

impl Reader {
    /// If it is the same before and after a read, no truncation has interfered with that read.
    pub fn revision(&self) -> Revision {
        Revision { log: Arc::downgrade(&self.shared), cuts: self.shared.cuts() }
    }
}
