//! The optional system calls on Linux.
#![expect(unsafe_code, reason = "no dependency makes these calls safe")]

use std::fs::File;
use std::io::{self, IoSlice};
use std::num::NonZero;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::Path;

use rustix::fs::{Advice, AtFlags, FallocateFlags, IFlags, Mode, OFlags, SeekFrom, StatxFlags};
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{SendAncillaryBuffer, SendFlags};

/// Opens a file for aligned reads that bypass the page cache.
pub(crate) fn open_direct(path: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(path, OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// Drops the pages that lie entirely within a range from the page cache. Without a length, it extends to the end of the file.
pub(crate) fn evict(file: &File, position: u64, length: Option<NonZero<u64>>) -> io::Result<()> {
    Ok(rustix::fs::fadvise(file, position, length, Advice::DontNeed)?)
}

pub(crate) fn allocate(file: &File, length: u64) -> io::Result<()> {
    Ok(retry_on_intr(|| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, length))?)
}

/// Gives a file its own copy of the blocks that it shares with others.
pub(crate) fn unshare(file: &File, length: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, FallocateFlags::UNSHARE_RANGE, 0, length)?)
}

pub(crate) fn disable_copy_on_write(file: &File) -> io::Result<()> {
    let flags = rustix::fs::ioctl_getflags(file)?;
    Ok(rustix::fs::ioctl_setflags(file, flags | IFlags::NOCOW)?)
}

/// `None` if only a hole follows.
pub(crate) fn next_data(file: &File, position: u64) -> io::Result<Option<u64>> {
    match rustix::fs::seek(file, SeekFrom::Data(position)) {
        Err(Errno::NXIO) => Ok(None),
        found => Ok(Some(found?)),
    }
}

pub(crate) fn start_writeback(file: &File) -> io::Result<()> {
    // SAFETY: the descriptor is open, and the call accesses no memory.
    check(unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) })
}

/// Asks only for the device and the inode number: once a file's times have been read, Linux updates them precisely at the next
/// write, which costs a journal entry.
pub(crate) fn inode(from: BorrowedFd<'_>, path: &Path) -> io::Result<(u64, u64)> {
    let found = rustix::fs::statx(from, path, AtFlags::EMPTY_PATH, StatxFlags::INO)?;
    Ok((rustix::fs::makedev(found.stx_dev_major, found.stx_dev_minor), found.stx_ino))
}

/// Loads the pages at these addresses, which must begin at a page boundary. Needs Linux 5.14.
pub(crate) fn populate(addresses: Range<usize>) -> io::Result<()> {
    let first_page = std::ptr::without_provenance_mut(addresses.start);
    // SAFETY: the advice changes no content. If the memory is gone, it fails or loads other pages.
    Ok(unsafe { rustix::mm::madvise(first_page, addresses.len(), rustix::mm::Advice::LinuxPopulateRead) }?)
}

pub fn send_file(socket: BorrowedFd<'_>, file: &File, mut position: u64, length: usize) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(socket, file, Some(&mut position), length)?)
}

/// Sends bytes that should share a packet with the next ones.
pub fn send_more(socket: BorrowedFd<'_>, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    Ok(rustix::net::sendmsg(socket, slices, &mut SendAncillaryBuffer::default(), SendFlags::MORE)?)
}

/// Resets a connection and discards its unread bytes. The descriptor stays open.
pub fn disconnect(socket: BorrowedFd<'_>) -> io::Result<()> {
    Ok(rustix::net::connect_unspec(socket)?)
}

/// Makes a connection fail if sent bytes remain unacknowledged for this long.
pub fn set_unacknowledged_timeout(socket: BorrowedFd<'_>, timeout_ms: u32) -> io::Result<()> {
    Ok(rustix::net::sockopt::set_tcp_user_timeout(socket, timeout_ms)?)
}

pub fn round_trip_micros(socket: BorrowedFd<'_>) -> io::Result<u64> {
    // SAFETY: the struct has only integers, for which zero is valid.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    let socket = socket.as_raw_fd();
    let buffer = (&raw mut info).cast();
    // SAFETY: the socket is open, and the kernel writes at most `length` bytes to the buffer.
    check(unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &raw mut length) })?;
    Ok(info.tcpi_rtt.into())
}

fn check(result: libc::c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
