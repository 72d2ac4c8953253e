//! The system calls for files and sockets that only Linux has (ADR 79).
//!
//! Each is optional: an old kernel, a file system or a sandbox may reject it, so its caller has a fallback. On other systems they
//! all fail, and the same fallbacks run.

#[cfg_attr(target_os = "linux", path = "platform/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "platform/other.rs")]
mod calls;

use std::io;

use rustix::io::Errno;

pub use self::calls::*;

/// Whether the call itself was rejected. Such an error says nothing about the disk.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    const REJECTIONS: [Errno; 7] = [
        Errno::NOSYS,
        Errno::OPNOTSUPP,
        Errno::NOTSUP,
        Errno::INVAL,
        Errno::NODEV,
        Errno::PERM,
        Errno::ACCESS,
    ];
    Errno::from_io_error(error).is_some_and(|errno| REJECTIONS.contains(&errno))
}
