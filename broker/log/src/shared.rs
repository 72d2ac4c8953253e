//! What the writer and the readers of a log share.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering, fence};

use arc_swap::ArcSwap;
use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_fs::{ActiveSlot, Cached};
use parking_lot::{Mutex, MutexGuard};

use super::clean::CleanStore;
use super::contents::Indexes;
use super::damage::{Damage, OffsetRange};
use super::omitted::OmittedRanges;
use super::repair::DamagedEntries;
use super::scan::ScanError;
use super::segment::{ActiveView, Loaded, Sealed};
use super::tiering::{RemoteEvidence, UploadStatus};
use super::{File, Fs, Map, Tip};
use crate::limits::SEALED_MAPS_PER_LOG_MAX;

/// The segments of a log, beginning with the oldest. The whole list is replaced when a segment is sealed, truncated or removed.
pub(super) struct Segments {
    pub(super) sealed: Vec<Arc<Sealed>>,
    pub(super) active: Arc<ActiveView>,
    /// The first offset that readers may see.
    pub(super) log_start: Offset,
}

/// What a reader needs of one segment.
pub(super) struct View {
    pub(super) file: Arc<dyn File>,
    pub(super) map: Arc<dyn Map>,
    pub(super) indexes: Arc<Indexes>,
    /// The end of the entry before the first one.
    pub(super) base: Tip,
    /// The position after the last frame.
    pub(super) end: u64,
    /// The offset after the last record.
    pub(super) next_offset: Offset,
    /// The last entry.
    pub(super) last_index: Index,
}

pub(super) struct Shared {
    pub(super) fs: Arc<dyn Fs>,
    pub(super) dir: PathBuf,
    pub(super) clean: Arc<CleanStore>,
    pub(super) uploads: Mutex<UploadStatus>,
    pub(super) evidence: Mutex<RemoteEvidence>,
    segments: ArcSwap<Segments>,
    /// Whether any sealed segment records lost offsets.
    has_sealed_losses: AtomicBool,
    damage: Mutex<Damage>,
    damaged_entries: Mutex<DamagedEntries>,
    /// This process has recently written the bytes from this offset on.
    recent_from: AtomicI64,
    /// How often written entries were truncated.
    cuts: AtomicU64,
    /// Set when the log has been opened again, just before the new one inherits the known damage.
    pub(super) is_superseded: AtomicBool,
    /// The sealed segments that were read last; the latest is at the back. The file cache may have closed them since.
    loaded: Mutex<VecDeque<(u64, Cached<Loaded>)>>,
    _active_slot: ActiveSlot,
    long_transactions: Mutex<LongTransactions>,
    omitted: Mutex<OmittedRanges>,
}

/// By producer id: an offset of a transaction, that of its marker in a later segment, and whether that commits.
type LongTransactions = BTreeMap<i64, (Offset, Offset, bool)>;

impl Shared {
    pub(super) fn new(
        fs: Arc<dyn Fs>,
        dir: PathBuf,
        segments: Segments,
        damage: Damage,
        clean: Arc<CleanStore>,
    ) -> Shared {
        let recent_from = AtomicI64::new(segments.active.next_offset().0);
        let has_sealed_losses = AtomicBool::new(segments.has_sealed_losses());
        let segments = ArcSwap::from_pointee(segments);
        let (damage, damaged_entries, loaded) = (Mutex::new(damage), Mutex::default(), Mutex::default());
        let cuts = AtomicU64::new(0);
        Shared {
            _active_slot: fs.file_cache().add_active_segment(),
            fs,
            dir,
            clean,
            segments,
            has_sealed_losses,
            damage,
            damaged_entries,
            recent_from,
            cuts,
            is_superseded: AtomicBool::new(false),
            loaded,
            long_transactions: Mutex::default(),
            omitted: Mutex::default(),
            uploads: Mutex::default(),
            evidence: Mutex::default(),
        }
    }

    pub(super) fn segments(&self) -> Arc<Segments> {
        self.segments.load_full()
    }

    pub(super) fn publish(&self, segments: Segments) {
        self.has_sealed_losses.store(segments.has_sealed_losses(), Ordering::Relaxed);
        self.segments.store(Arc::new(segments));
    }

    pub(super) fn has_sealed_losses(&self) -> bool {
        self.has_sealed_losses.load(Ordering::Relaxed)
    }

    pub(super) fn damage(&self) -> MutexGuard<'_, Damage> {
        self.damage.lock()
    }

    /// The damaged entries. Never lock them while [`Shared::damage`] is locked.
    pub(super) fn damaged_entries(&self) -> MutexGuard<'_, DamagedEntries> {
        self.damaged_entries.lock()
    }

    pub(super) fn long_transactions(&self) -> MutexGuard<'_, LongTransactions> {
        self.long_transactions.lock()
    }

    pub(super) fn omitted(&self) -> MutexGuard<'_, OmittedRanges> {
        self.omitted.lock()
    }

    pub(super) fn recent_from(&self) -> Offset {
        Offset(self.recent_from.load(Ordering::Relaxed))
    }

    pub(super) fn set_recent_from(&self, offset: Offset) {
        self.recent_from.store(offset.0, Ordering::Relaxed);
    }

    pub(super) fn cuts(&self) -> u64 {
        // A reader compares the counts before and after its reads. An acquiring load alone would let those reads happen later.
        fence(Ordering::Acquire);
        self.cuts.load(Ordering::Acquire)
    }

    /// Notes a truncation: readers already see [`Shared::segments`] without these entries, and they will be overwritten next.
    pub(super) fn note_cut(&self) {
        self.cuts.fetch_add(1, Ordering::Release);
        // A reader that sees the overwritten bytes must also see the new count.
        fence(Ordering::Release);
    }

    fn loaded(&self) -> MutexGuard<'_, VecDeque<(u64, Cached<Loaded>)>> {
        self.loaded.lock()
    }

    /// Keeps a sealed segment open.
    pub(super) fn keep(&self, sequence: u64, segment: Arc<Loaded>) {
        let cached = self.fs.file_cache().insert(&segment);
        // The cache must have the last reference, so that the shard does not unmap the file.
        drop(segment);
        push_latest(&mut self.loaded(), sequence, cached);
    }

    /// The file of a sealed segment that was read lately. It can be read even if its name is gone.
    pub(super) fn at_hand(&self, sequence: u64) -> Option<Arc<dyn File>> {
        let loaded = self.loaded();
        let (_, cached) = loaded.iter().find(|(other, _)| *other == sequence)?;
        cached.get().map(|segment| segment.file.clone())
    }

    /// Closes a segment that does not belong to the log any more.
    pub(super) fn forget(&self, sequence: u64) {
        self.loaded().retain(|(other, _)| *other != sequence);
    }

    /// A segment that is open. It becomes the latest.
    fn use_loaded(&self, sequence: u64) -> Option<Arc<Loaded>> {
        let mut loaded = self.loaded();
        let at = loaded.iter().position(|(other, _)| *other == sequence)?;
        let (_, cached) = loaded.remove(at)?;
        let segment = cached.get()?;
        loaded.push_back((sequence, cached));
        Some(segment)
    }

    /// Notes damaged entries from an index on, and their records.
    pub(crate) fn note_damage(&self, index: Index, records: Option<OffsetRange>) {
        self.damaged_entries().note(index);
        let Some(range) = records else { return };

        let mut damage = self.damage();
        let is_known = damage.at(range.first).is_some_and(|known| known.last >= range.last);
        damage.mark(range);
        drop(damage);

        // A repair that knew only the entry has not decided about these records, and readers wait for that.
        if !is_known {
            self.damaged_entries().retry(index);
        }
    }

    fn open(&self, sealed: &Sealed) -> Result<Arc<Loaded>, ScanError> {
        let (segment, holes) = sealed.load(&*self.fs, &self.dir)?;
        let segment = Arc::new(segment);
        let mut loaded = self.loaded();
        // A repair may have replaced the segment meanwhile: later readers must not get the old file, or a map of its length.
        if self.segments().sealed_at(sealed.tip.index).is_some_and(|now| std::ptr::eq(&**now, sealed)) {
            // Readers take an unknown range that is not marked for one that can never be repaired.
            for hole in holes {
                self.note_damage(hole.first_index, hole.offsets());
            }
            push_latest(&mut loaded, sealed.header.sequence, self.fs.file_cache().insert(&segment));
        }
        Ok(segment)
    }

    /// A sealed segment; opens and maps it if it is not open.
    pub(super) fn load(&self, sealed: &Sealed) -> Result<View, ScanError> {
        let segment = self.use_loaded(sealed.header.sequence).map_or_else(|| self.open(sealed), Ok)?;
        Ok(View {
            file: segment.file.clone(),
            map: segment.map.clone(),
            indexes: segment.indexes.clone(),
            base: sealed.base,
            end: sealed.end,
            next_offset: sealed.tip.next_offset,
            last_index: sealed.tip.index,
        })
    }
}

fn push_latest(loaded: &mut VecDeque<(u64, Cached<Loaded>)>, sequence: u64, segment: Cached<Loaded>) {
    loaded.retain(|(other, _)| *other != sequence);
    loaded.push_back((sequence, segment));
    while loaded.len() > SEALED_MAPS_PER_LOG_MAX {
        loaded.pop_front();
    }
}

impl Segments {
    fn has_sealed_losses(&self) -> bool {
        self.sealed.iter().any(|sealed| sealed.losses.is_some())
    }

    /// The offset at which the first segment begins.
    pub(super) fn first_offset(&self) -> Offset {
        self.sealed.first().map_or(self.active.base, |sealed| sealed.base).next_offset
    }

    /// The active segment.
    pub(super) fn live(&self) -> View {
        let live = &self.active;
        // The end is read first: what it covers is at least as old as the numbers that are read after it.
        let end = live.end();
        View {
            file: live.file.clone(),
            map: live.map.get(),
            indexes: live.indexes.clone(),
            base: live.base,
            end,
            next_offset: live.next_offset(),
            last_index: live.last_index(),
        }
    }

    /// The sealed segment with a record at or after an offset; `None` if that is in the active one.
    pub(super) fn sealed_with(&self, offset: Offset) -> Option<&Arc<Sealed>> {
        self.sealed.get(self.sealed.partition_point(|sealed| sealed.tip.next_offset <= offset))
    }

    /// The sealed segment with an index; `None` if that is in the active one.
    pub(super) fn sealed_at(&self, index: Index) -> Option<&Arc<Sealed>> {
        self.sealed.get(self.sealed.partition_point(|sealed| sealed.tip.index < index))
    }
}
