//! The limits of a redrive, with their reasons.

/// A redrive stores its progress after this many bytes of letters, so an interruption repeats about that much.
pub(super) const STEP_BYTES: u32 = 1024 * 1024;

/// The same for the number of letters, which take more memory than their bytes.
pub(super) const STEP_LETTERS_MAX: usize = 4_096;

/// The decoded records of a source batch that are kept for the next letters.
pub(super) const CACHED_ORIGINALS_MAX: usize = 4_096;

/// Letters of one queue that were retried out of order. Each takes about 10 bytes of the queue's 32 KiB of annotations.
pub(super) const RETRIED_MAX: usize = 1_000;

/// Separate ranges of unverified letters that are remembered exactly. Each takes about 20 bytes of the annotations.
pub(super) const SKIPPED_RANGES_MAX: usize = 250;
