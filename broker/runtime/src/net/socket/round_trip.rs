//! The round-trip time of a connection, as the kernel has measured it.
#![expect(unsafe_code, reason = "no dependency offers `TCP_INFO`")]

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use tokio::net::TcpStream;

/// The smoothed round-trip time. The handshake provides its first sample.
pub(crate) fn round_trip(tcp: &TcpStream) -> io::Result<Duration> {
    // SAFETY: the struct has only integers, for which zero is valid.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    let socket = tcp.as_raw_fd();
    let buffer = (&raw mut info).cast();
    // SAFETY: the socket is open, and the kernel writes at most `length` bytes to the buffer.
    let result =
        unsafe { libc::getsockopt(socket, libc::IPPROTO_TCP, libc::TCP_INFO, buffer, &raw mut length) };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(Duration::from_micros(info.tcpi_rtt.into()))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_round_trip_time_is_known_when_a_connection_is_accepted() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let _client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        assert!(!round_trip(&server).unwrap().is_zero());
    }
}
