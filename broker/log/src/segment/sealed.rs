//! A sealed segment: durable, and never written to again.

use std::path::Path;
use std::sync::Arc;

use super::{SegmentFacts, SegmentHeader};
use crate::contents::{Contents, Indexes};
use crate::losses::SegmentLosses;
use crate::pages::{From, Pages};
use crate::producers::ProducerFold;
use crate::scan::{ScanError, scan};
use crate::sparse_ranges::SparseRanges;
use crate::{File, Fs, Hole, Map, OpenMode, Tip, footer, paths};

/// What stays in memory of a sealed segment.
#[derive(Debug, Clone)]
pub(crate) struct Sealed {
    /// Which segment it is.
    pub(crate) header: SegmentHeader,
    /// What retention needs to know.
    pub(crate) facts: SegmentFacts,
    /// The end of the entry before its first one.
    pub(crate) base: Tip,
    /// The end of its last entry.
    pub(crate) tip: Tip,
    /// The position after its last frame.
    pub(crate) end: u64,
    pub(crate) sparse_ranges: SparseRanges,
    /// `None` for nearly all segments.
    pub(crate) losses: Option<Box<SegmentLosses>>,
    /// Whether its index file names any producer.
    pub(crate) has_producers: bool,
}

/// A sealed segment whose file is open and mapped, with its indexes.
pub(crate) struct Loaded {
    pub(crate) file: Arc<dyn File>,
    pub(crate) map: Arc<dyn Map>,
    pub(crate) indexes: Arc<Indexes>,
}

impl Sealed {
    /// A segment with the frames of `contents`, all durable.
    pub(crate) fn new(header: SegmentHeader, contents: &Contents) -> Sealed {
        let losses = contents.indexes.outcomes().losses.clone();
        Sealed {
            header,
            facts: SegmentFacts::of(header.sequence, contents, true),
            base: contents.base,
            tip: contents.tip,
            end: contents.end,
            sparse_ranges: contents.indexes.sparse_ranges(),
            losses: (!losses.is_empty()).then(|| Box::new(losses)),
            has_producers: !contents.producers.is_empty(),
        }
    }

    /// Opens and maps the file. The indexes come from its `.idx` file, or from a scan if that cannot be trusted. Also returns the
    /// damage that the scan finds.
    pub(crate) fn load(&self, fs: &dyn Fs, dir: &Path) -> Result<(Loaded, Vec<Hole>), ScanError> {
        let file = fs.open(&paths::segment_path(dir, self.header.sequence), OpenMode::Read)?;
        let map = file.map(self.end)?;
        let (indexes, holes) = match self.footer(fs, dir) {
            Some(contents) => (contents.indexes, Vec::new()),
            None => {
                let mut contents = Contents::empty(self.base, ProducerFold::default());
                let mut pages = Pages::new(file.clone(), From::Cache)?;
                scan(&mut pages, &mut contents, self.tip.index, Some(self.tip.index.next()))?;
                if contents.tip.index < self.tip.index {
                    // Otherwise a later marker would decide the transactions that ended here.
                    contents.skip_rest(&self.tip);
                }
                (contents.indexes, contents.holes)
            }
        };
        Ok((Loaded { file, map, indexes }, holes))
    }

    /// The content of the segment's `.idx` file, if it describes exactly these frames.
    pub(crate) fn footer(&self, fs: &dyn Fs, dir: &Path) -> Option<Contents> {
        footer::read(fs, dir, &self.header)
            .filter(|contents| (contents.base, contents.tip, contents.end) == (self.base, self.tip, self.end))
    }
}
