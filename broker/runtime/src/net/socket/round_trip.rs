//! The round-trip time of a connection, as the kernel has measured it.

use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

use tokio::net::TcpStream;

/// The smoothed round-trip time. The handshake provides its first sample.
pub(crate) fn round_trip(tcp: &TcpStream) -> io::Result<Duration> {
    caudal_broker_fs::platform::round_trip_micros(tcp.as_fd()).map(Duration::from_micros)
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
