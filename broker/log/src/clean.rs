//! Clean files: what compaction has left of a range of offsets (`docs/internals/compaction.md`).
//!
//! Segments are never rewritten. Clean files lie alongside them, and take precedence for the offsets that they cover. A file
//! with a higher number takes precedence over one with a lower number, so renaming a file into place is the only commit point.

mod file;
mod format;
mod inspect;
mod layout;
mod progress;
mod store;
mod writer;

pub(crate) use self::file::Unreadable;
pub use self::format::{Held, StoredBatch, Summary, pack_batches, unpack_batches};
pub(crate) use self::inspect::first_clean_offset;
pub use self::inspect::{CleanFileContents, inspect_clean_file};
pub(crate) use self::layout::{Piece, Source};
pub(crate) use self::progress::clean_bytes;
pub use self::progress::{CleanProgress, CleanStatus, Fingerprint, PieceFacts};
pub(crate) use self::store::{CleanStore, CloseOnDrop};
pub use self::writer::{CleanError, CleanPlan, CleanWriter};
