//! On other systems, each optional call fails as it does on a Linux kernel that lacks it.

use std::fs::File;
use std::io::{self, IoSlice};
use std::num::NonZero;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;

macro_rules! unsupported {
    ($($visibility:vis fn $name:ident($($argument:ty),*) -> $result:ty;)*) => {$(
        $visibility fn $name($(_: $argument),*) -> io::Result<$result> {
            Err(rustix::io::Errno::NOSYS.into())
        }
    )*};
}

unsupported! {
    pub(crate) fn open_direct(&Path) -> File;
    pub(crate) fn evict(&File, u64, Option<NonZero<u64>>) -> ();
    pub(crate) fn allocate(&File, u64) -> ();
    pub(crate) fn unshare(&File, u64) -> ();
    pub(crate) fn disable_copy_on_write(&File) -> ();
    pub(crate) fn next_data(&File, u64) -> Option<u64>;
    pub(crate) fn start_writeback(&File) -> ();
    pub(crate) fn inode(BorrowedFd<'_>, &Path) -> (u64, u64);
    pub(crate) fn populate(Range<usize>) -> ();
    pub fn send_file(BorrowedFd<'_>, &File, u64, usize) -> usize;
    pub fn send_more(BorrowedFd<'_>, &[IoSlice<'_>]) -> usize;
    pub fn disconnect(BorrowedFd<'_>) -> ();
    pub fn set_unacknowledged_timeout(BorrowedFd<'_>, u32) -> ();
    pub fn round_trip_micros(BorrowedFd<'_>) -> u64;
}
