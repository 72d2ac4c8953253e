//! The socket options that measure and limit the kernel's buffers.
//!
//! Errors are ignored: if a system or a sandbox lacks an option, the connection works without it.
#![cfg_attr(target_os = "linux", expect(unsafe_code, reason = "no dependency offers these options"))]

use socket2::SockRef;
use tokio::net::TcpStream;

pub(super) use self::system::{limit_unsent, receive_window, resume_tuning, stop_tuning, unsent_bytes};

/// The current capacity of the receive buffer.
pub(super) fn receive_capacity(tcp: &TcpStream) -> usize {
    SockRef::from(tcp).recv_buffer_size().unwrap_or(0)
}

/// Sets that capacity, which also stops the kernel from tuning it.
pub(super) fn fix_receive_capacity(tcp: &TcpStream, bytes: usize) {
    // Linux doubles the value.
    let value = if cfg!(target_os = "linux") { bytes / 2 } else { bytes };
    let _ = SockRef::from(tcp).set_recv_buffer_size(value);
}

#[cfg(target_os = "linux")]
mod system {
    use std::os::fd::AsRawFd;

    use libc::{IPPROTO_TCP, SOL_SOCKET, c_int, socklen_t};
    use tokio::net::TcpStream;

    const VALUE_BYTES: socklen_t = size_of::<c_int>() as socklen_t;

    /// The bytes that were written and are not yet in flight.
    pub(crate) fn unsent_bytes(tcp: &TcpStream) -> usize {
        let mut bytes: c_int = 0;
        // SAFETY: the socket is open, and the kernel writes one integer.
        unsafe { libc::ioctl(tcp.as_raw_fd(), libc::SIOCOUTQNSD as libc::Ioctl, &raw mut bytes) };
        usize::try_from(bytes).unwrap_or(0)
    }

    /// Makes writes wait while this many bytes are unsent. `None` restores the system's default.
    pub(crate) fn limit_unsent(tcp: &TcpStream, bytes: Option<usize>) {
        set(tcp, IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, bytes.unwrap_or(0));
    }

    /// The largest window that the socket advertises at its current capacity.
    pub(crate) fn receive_window(tcp: &TcpStream) -> usize {
        let mut bytes: c_int = 0;
        let mut length = VALUE_BYTES;
        let value = (&raw mut bytes).cast();
        // SAFETY: the socket is open, and the kernel writes at most `length` bytes.
        unsafe {
            libc::getsockopt(tcp.as_raw_fd(), IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, value, &raw mut length)
        };
        usize::try_from(bytes).unwrap_or(0)
    }

    /// Keeps the receive buffer at its capacity, and limits the windows that are advertised from now on.
    pub(crate) fn stop_tuning(tcp: &TcpStream, window: usize) {
        const SOCK_RCVBUF_LOCK: usize = 2;
        set(tcp, SOL_SOCKET, libc::SO_BUF_LOCK, SOCK_RCVBUF_LOCK);
        set(tcp, IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, window);
    }

    /// Lets the kernel tune the receive buffer again, starting from this window. It needs Linux 5.14.
    pub(crate) fn resume_tuning(tcp: &TcpStream, window: usize) {
        set(tcp, SOL_SOCKET, libc::SO_BUF_LOCK, 0);
        // Tuning enlarges a buffer only when the connection exceeds its best rate so far, which a small buffer prevents. A
        // low-water mark enlarges it at once, and unlike SO_RCVBUF, it is not limited by net.core.rmem_max.
        set(tcp, SOL_SOCKET, libc::SO_RCVLOWAT, window);
        set(tcp, SOL_SOCKET, libc::SO_RCVLOWAT, 1);
        set(tcp, IPPROTO_TCP, libc::TCP_WINDOW_CLAMP, window);
    }

    fn set(tcp: &TcpStream, level: c_int, option: c_int, value: usize) {
        let value = c_int::try_from(value).unwrap_or(c_int::MAX);
        // SAFETY: the socket is open, and the kernel reads one integer.
        unsafe { libc::setsockopt(tcp.as_raw_fd(), level, option, (&raw const value).cast(), VALUE_BYTES) };
    }
}

/// Other systems limit only receive buffers, which keep a fixed capacity afterwards.
#[cfg(not(target_os = "linux"))]
mod system {
    use tokio::net::TcpStream;

    pub(crate) fn unsent_bytes(_: &TcpStream) -> usize {
        0
    }

    pub(crate) fn limit_unsent(_: &TcpStream, _: Option<usize>) {}

    pub(crate) fn receive_window(tcp: &TcpStream) -> usize {
        super::receive_capacity(tcp)
    }

    pub(crate) fn stop_tuning(_: &TcpStream, _: usize) {}

    pub(crate) fn resume_tuning(_: &TcpStream, _: usize) {}
}
