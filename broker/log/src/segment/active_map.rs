//! The memory map of an active segment. It is replaced after reads, because Linux frees page tables only with their map.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use arc_swap::ArcSwap;

use crate::limits::BUSY_MAP_SWEEPS_MAX;
use crate::{File, Map};

pub(crate) struct ActiveMap {
    map: ArcSwap<Arc<dyn Map>>,
    length: u64,
    /// Whether a reader has taken the map since the last sweep.
    was_used: AtomicBool,
    /// The number of sweeps since the map was first used.
    age: AtomicU32,
}

impl ActiveMap {
    pub(crate) fn new(file: &dyn File, length: u64) -> io::Result<ActiveMap> {
        let map = ArcSwap::from_pointee(file.map(length)?);
        Ok(ActiveMap { map, length, was_used: AtomicBool::new(false), age: AtomicU32::new(0) })
    }

    pub(crate) fn get(&self) -> Arc<dyn Map> {
        // Many threads read the flag, so it is written only when it changes.
        if !self.was_used.load(Ordering::Relaxed) {
            self.was_used.store(true, Ordering::Relaxed);
        }
        Arc::clone(&**self.map.load())
    }

    /// Maps the file again if reads have ended since the previous sweep, or have gone on for long. Returns the old map, whose
    /// slices stay valid. Only one thread may call this.
    pub(crate) fn sweep(&self, file: &dyn File) -> Option<Arc<dyn Map>> {
        let was_used = self.was_used.swap(false, Ordering::Relaxed);
        if !was_used && self.age.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let age = self.age.fetch_add(1, Ordering::Relaxed) + 1;
        if was_used && age < BUSY_MAP_SWEEPS_MAX {
            return None;
        }
        // After a failure the old map stays, and the next sweep tries again.
        let fresh = file.map(self.length).ok()?;
        self.age.store(0, Ordering::Relaxed);
        Some(Arc::clone(&*self.map.swap(Arc::new(fresh))))
    }
}
