//! The limits of the store, each with its reason.

use std::time::Duration;

/// An object up to this size is downloaded once and held in memory. A larger one is read in ranges.
pub(crate) const BUFFER_BYTES: usize = 12 * 1024 * 1024;

/// The slowest upload that does not time out. Eight of them take 4 Mbit/s.
pub(crate) const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 64 * 1024;

/// An upload is sent in parts of this size, each of which counts as progress.
pub(crate) const UPLOAD_FRAME_BYTES: usize = 256 * 1024;

/// The part of an upload that socket buffers may hold, and whose progress is therefore invisible.
pub(crate) const UPLOAD_BUFFERED_BYTES: u64 = 4 * 1024 * 1024;

/// The longest pause between two attempts of a request, so that the end of an outage is noticed soon.
pub(crate) const BACKOFF_MAX: Duration = Duration::from_secs(1);

/// The largest error response that is searched for its code.
pub(crate) const ERROR_BYTES_MAX: usize = 64 * 1024;

/// The longest error code that is shown. Longer text is no code, and may be a token.
pub(crate) const ERROR_CODE_BYTES_MAX: usize = 64;

/// Files that are deleted at a time; the limit of one S3 request.
pub(crate) const DELETIONS_MAX: usize = 1_000;

/// How often a lease is renewed. Google Cloud Storage allows one write per second to an object.
pub(crate) const RENEWAL: Duration = Duration::from_secs(2);

/// How long a killed writer delays the next one. A writer that is cut off for longer can lose its lease, and then fails.
pub(crate) const LEASE: Duration = Duration::from_secs(20);

/// The shortest pause between two attempts to take a lease. A random part of up to the same length separates contenders.
pub(crate) const CLAIM_PAUSE_MS: u64 = 400;

/// Attempts to take a lease: enough for two leases to expire.
pub(crate) const CLAIMS_MAX: u32 = 100;

/// In a shared directory, an unfinished file that has not changed for this long is deleted. No single write takes as long.
pub(crate) const ABANDONED_AFTER: Duration = Duration::from_secs(600);

/// Attempts to move a file into a directory that concurrent deletions remove whenever it is empty.
pub(crate) const RENAMES_MAX: u32 = 100;
