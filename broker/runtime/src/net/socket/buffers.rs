//! Counts what the kernel buffers for clients, and keeps further buffers small while that is too much (ADR 77).
//!
//! A receive buffer counts with its capacity from a read until the broker waits for more bytes: if the broker stops reading, the
//! client can fill it unnoticed. A send buffer counts with its unsent bytes. The first [`SOCKET_BUFFER_BYTES_MIN`] of each do not
//! count, so small requests and responses never change the shared counter.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use tokio::net::TcpStream;

use super::{buffer_options as options, round_trip};
use crate::limits::{DISTANT_ROUND_TRIP, NEARBY_BUFFER_BYTES, SOCKET_BUFFER_BYTES_MIN, SOCKET_SAMPLE_BYTES};

/// The socket buffers of all clients.
///
/// Connections that lose least by a limit get it first: unsent bytes are limited from a quarter of `max` on, and the receive
/// buffers of nearby clients from half of it. The rest is for distant producers.
#[derive(Debug)]
pub struct SocketMemory {
    max: usize,
    used: AtomicUsize,
}

impl SocketMemory {
    pub fn new(max: usize) -> Arc<SocketMemory> {
        Arc::new(SocketMemory { max, used: AtomicUsize::new(0) })
    }

    /// Replaces the `charge` of one buffer, which now has this many bytes.
    fn count(&self, charge: &mut usize, bytes: usize) {
        let new = bytes.saturating_sub(SOCKET_BUFFER_BYTES_MIN);
        let old = std::mem::replace(charge, new);
        if new > old {
            self.used.fetch_add(new - old, Relaxed);
        } else if new < old {
            let used = self.used.fetch_sub(old - new, Relaxed);
            assert!(used >= old, "invariant: the total includes every charge");
        }
    }
}

/// The buffers of one socket.
#[derive(Debug)]
pub(super) struct Buffers {
    memory: Arc<SocketMemory>,
    /// The capacity of the receive buffer at the last sample.
    capacity: usize,
    /// Set while the receive buffer is kept small.
    reduced: Option<Reduced>,
    is_unsent_limited: bool,
    receive_charge: usize,
    send_charge: usize,
    /// What the client may still send under a window that was advertised before the reduction.
    promised_bytes: usize,
    read_since_sample: usize,
    written_since_sample: usize,
}

/// What a reduced receive buffer returns to, and the total within which it does.
#[derive(Debug, Clone, Copy)]
struct Reduced {
    capacity: usize,
    window: usize,
    limit: usize,
}

impl Buffers {
    pub(super) fn new(memory: Arc<SocketMemory>) -> Buffers {
        Buffers {
            memory,
            capacity: 0,
            reduced: None,
            is_unsent_limited: false,
            receive_charge: 0,
            send_charge: 0,
            promised_bytes: 0,
            read_since_sample: 0,
            written_since_sample: 0,
        }
    }

    /// The receive buffer is empty, and the broker will read what arrives.
    pub(super) fn drained(&mut self) {
        self.memory.count(&mut self.receive_charge, 0);
    }

    pub(super) fn after_read(&mut self, tcp: &TcpStream, bytes: usize) {
        if self.send_charge > 0 {
            // No event reports that a response has left, but the next request usually follows it.
            self.memory.count(&mut self.send_charge, options::unsent_bytes(tcp));
        }
        self.promised_bytes = self.promised_bytes.saturating_sub(bytes);
        self.read_since_sample += bytes;
        if self.read_since_sample >= SOCKET_SAMPLE_BYTES {
            self.read_since_sample = 0;
            match self.reduced {
                // The margin keeps a buffer from alternating between its sizes.
                Some(reduced) if 2 * self.others() + reduced.capacity <= reduced.limit => {
                    self.restore(tcp, reduced)
                }
                Some(_) if self.can_shrink(tcp) => {
                    options::fix_receive_capacity(tcp, SOCKET_BUFFER_BYTES_MIN)
                }
                _ => {}
            }
            self.capacity = options::receive_capacity(tcp);
        }
        self.memory.count(&mut self.receive_charge, self.capacity);
    }

    fn others(&self) -> usize {
        self.memory.used.load(Relaxed).saturating_sub(self.receive_charge)
    }

    /// Shrinking must drop no packet. The client's retransmissions would back off while it waits, and it would later stall in
    /// the middle of a request for which other clients are waiting.
    fn can_shrink(&self, tcp: &TcpStream) -> bool {
        self.capacity > SOCKET_BUFFER_BYTES_MIN
            && self.promised_bytes == 0
            && rustix::io::ioctl_fionread(tcp) == Ok(0)
    }

    /// The kernel enlarges a receive buffer during reads. This stops that if the total is too high.
    pub(super) fn before_read(&mut self, tcp: &TcpStream) {
        if self.reduced.is_some() {
            return;
        }
        // A small buffer needs space to grow.
        let total = self.others() + self.capacity.max(NEARBY_BUFFER_BYTES);
        let max = self.memory.max;
        if total <= max / 2 {
            return;
        }
        let is_distant = round_trip(tcp).is_ok_and(|time| time >= DISTANT_ROUND_TRIP);
        let limit = if is_distant { max } else { max / 2 };
        if total <= limit {
            return;
        }
        let useful = if is_distant { max / 2 } else { NEARBY_BUFFER_BYTES };
        let window = options::receive_window(tcp).min(useful);
        self.capacity = options::receive_capacity(tcp);
        self.promised_bytes = self.capacity;
        self.reduced = Some(Reduced { capacity: self.capacity.min(useful), window, limit });
        options::stop_tuning(tcp, SOCKET_BUFFER_BYTES_MIN / 2);
    }

    fn restore(&mut self, tcp: &TcpStream, reduced: Reduced) {
        if self.capacity < reduced.capacity {
            // If the system cannot resume its tuning, this capacity stays.
            options::fix_receive_capacity(tcp, reduced.capacity);
        }
        options::resume_tuning(tcp, reduced.window);
        self.reduced = None;
    }

    /// A limited socket leaves responses in the broker, where they count as unread. Its bytes in flight are not limited.
    pub(super) fn before_write(&mut self, tcp: &TcpStream) {
        let is_full = self.memory.used.load(Relaxed) > self.memory.max / 4;
        if is_full != self.is_unsent_limited {
            // The kernel can exceed the limit by one segment of 64 KiB.
            options::limit_unsent(tcp, is_full.then_some(SOCKET_BUFFER_BYTES_MIN / 2));
            self.is_unsent_limited = is_full;
        }
    }

    pub(super) fn after_write(&mut self, tcp: &TcpStream, bytes: usize) {
        self.written_since_sample += bytes;
        if self.written_since_sample >= SOCKET_SAMPLE_BYTES {
            self.written_since_sample = 0;
            self.memory.count(&mut self.send_charge, options::unsent_bytes(tcp));
        }
    }
}

impl Drop for Buffers {
    fn drop(&mut self) {
        self.memory.count(&mut self.receive_charge, 0);
        self.memory.count(&mut self.send_charge, 0);
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::task::{Context, Waker};

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::net::socket::Socket;

    const MAX: usize = 64 << 20;
    const LARGE: usize = 2 << 20;

    /// The server's end, with a large receive buffer, and the client's.
    async fn pair(memory: &Arc<SocketMemory>) -> (Socket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut server = Socket::new(listener.accept().await.unwrap().0);
        options::resume_tuning(server.tcp().unwrap(), LARGE);
        server.count_buffers(Arc::clone(memory));
        (server, client)
    }

    /// Returns the capacity of the server's receive buffer afterwards.
    async fn transfer(client: &mut TcpStream, server: &mut Socket) -> usize {
        let sent = vec![7; 2 * SOCKET_SAMPLE_BYTES];
        let mut received = vec![0; sent.len()];
        tokio::try_join!(client.write_all(&sent), server.read_exact(&mut received)).unwrap();
        options::receive_capacity(server.tcp().unwrap())
    }

    #[tokio::test]
    async fn a_receive_buffer_counts_only_until_the_broker_waits_for_more() {
        let memory = SocketMemory::new(MAX);
        let (mut server, mut client) = pair(&memory).await;
        for _ in 0..2 {
            assert!(transfer(&mut client, &mut server).await >= LARGE);
            assert!(memory.used.load(Relaxed) >= LARGE - SOCKET_BUFFER_BYTES_MIN);
            let read = std::pin::pin!(server.read_u8()).poll(&mut Context::from_waker(Waker::noop()));
            assert!(read.is_pending());
            assert_eq!(memory.used.load(Relaxed), 0);
        }
        transfer(&mut client, &mut server).await;
        drop(server);
        assert_eq!(memory.used.load(Relaxed), 0);
    }

    #[tokio::test]
    async fn a_receive_buffer_is_small_only_while_others_hold_too_much() {
        let memory = SocketMemory::new(MAX);
        let (mut server, mut client) = pair(&memory).await;
        let mut others = 0;
        memory.count(&mut others, MAX);
        let mut transfers = 0;
        while transfer(&mut client, &mut server).await > SOCKET_BUFFER_BYTES_MIN {
            transfers += 1;
            assert!(transfers < 1000, "the buffer does not shrink");
        }
        assert!((transfers + 1) * 2 * SOCKET_SAMPLE_BYTES >= LARGE, "an advertised window was withdrawn");
        memory.count(&mut others, 0);
        assert!(transfer(&mut client, &mut server).await > 2 * SOCKET_BUFFER_BYTES_MIN);
    }
}
