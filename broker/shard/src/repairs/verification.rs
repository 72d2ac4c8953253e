//! Verifies a log for another replica, in steps. That replica is replaced only if a majority has done so.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{Pace, Reader};
use caudal_proto::peer::Verification;

use crate::limits::VERIFICATION_STEP_BYTES;

/// Never waits: the interval between the requests limits the rate.
#[derive(Default)]
pub(crate) struct ByteCounter(AtomicUsize);

impl ByteCounter {
    pub(crate) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Pace for ByteCounter {
    fn before(&self, bytes: usize) -> io::Result<()> {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }
}

/// Reads the next files from the disk. `None` if one is missing, or damaged, which the log then knows.
pub(super) fn verify_next(reader: &Reader, mut progress: Verification) -> io::Result<Option<Verification>> {
    if reader.lacks_records() {
        return Ok(None);
    }

    let counter = Arc::new(ByteCounter::default());
    let pace = Arc::clone(&counter) as Arc<dyn Pace>;
    while !progress.is_complete && counter.bytes() < VERIFICATION_STEP_BYTES {
        let mut damaged = 0;
        if let Some((next, found)) = reader.scrub_clean(Offset(progress.clean_offset), &pace)? {
            progress.clean_offset = next.0;
            damaged = found;
        } else if let Some(scrubbed) = reader.scrub(progress.segment, &pace)? {
            progress.segment = scrubbed.sequence;
            progress.is_complete = scrubbed.sequence >= reader.newest_segment();
            damaged = scrubbed.damaged;
        } else {
            progress.is_complete = true;
        }
        if damaged > 0 {
            return Ok(None);
        }
    }
    Ok(Some(progress))
}
