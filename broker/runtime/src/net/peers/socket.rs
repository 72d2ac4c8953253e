//! Socket options of connections between brokers.

use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

use caudal_broker_fs::platform;
use rustix::net::sockopt;
use tokio::net::TcpStream;

use crate::limits::PEER_UNACKED_MS;

/// After this long without data, the kernel checks whether the other machine is still there.
const KEEPALIVE: Duration = Duration::from_secs(2);

/// Unanswered checks after which the connection is closed.
const KEEPALIVE_PROBES: u32 = 3;

/// Disables delays, and lets the kernel detect a lost machine. Otherwise a connection that waits for retransmissions would keep
/// queued data for minutes after the network works again.
pub(super) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // Without this option, a broken connection only takes longer to fail.
    let _ = platform::set_unacknowledged_timeout(stream.as_fd(), PEER_UNACKED_MS);
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE)?;
    sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
    Ok(())
}
