//! The file system as the log uses it, and its implementation for real disks. All calls block.

#![allow(missing_docs, reason = "internal to the broker: a comment gives a reason, and repeats no name")]

mod disk_fs;
mod file_cache;
mod fs;
mod mapped_files;
mod mmap;
pub mod platform;
mod probe;

pub use disk_fs::{DiskFs, is_out_of_descriptors};
pub use file_cache::{ActiveSlot, Cached, FileCache, FileCacheLimit, OpenResources};
pub use fs::{File, Fs, Location, Map, OpenMode};
pub use mapped_files::{FOLIO_BYTES_MAX, mapped_file};
pub use mmap::EvictedPages;
pub use probe::Probe;
