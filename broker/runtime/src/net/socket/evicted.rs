//! Keeps a shard from waiting for the disk when it sends to a slow client.
//!
//! Batches are sent from the page cache. While a response waits for its client, the kernel may evict them.

use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use caudal_broker_fs::EvictedPages;
use tokio::task::JoinHandle;
use tokio::time::{Sleep, sleep};

use crate::limits::{RESPONSE_BYTES_MAX, SLOW_CLIENT_MS};

/// It makes no system call for a client that keeps up.
#[derive(Debug, Default)]
pub(super) struct EvictionGuard {
    /// Set while the socket accepts no bytes: when its client counts as slow.
    slow: Option<Pin<Box<Sleep>>>,
    /// How many of the next bytes may have waited for a slow client.
    suspect_bytes: usize,
    loading: Option<JoinHandle<()>>,
}

impl EvictionGuard {
    /// Ready when the slices can be sent without waiting for the disk.
    pub(super) fn poll_cached(&mut self, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<()> {
        if self.slow.as_ref().is_some_and(|slow| slow.is_elapsed()) {
            self.suspect_bytes = RESPONSE_BYTES_MAX;
        }
        if self.suspect_bytes > 0
            && self.loading.is_none()
            && let Some(pages) = EvictedPages::find(slices)
        {
            self.loading = Some(tokio::task::spawn_blocking(move || pages.load()));
        }
        // After one attempt the write proceeds, even if the pages could not be loaded.
        if let Some(loading) = &mut self.loading {
            let _ = ready!(Pin::new(loading).poll(cx));
            self.loading = None;
        }
        Poll::Ready(())
    }

    /// `None` if the socket was full.
    pub(super) fn note_write(&mut self, cx: &mut Context<'_>, bytes: Option<usize>) {
        match bytes {
            Some(bytes) => {
                self.slow = None;
                self.suspect_bytes = self.suspect_bytes.saturating_sub(bytes);
            }
            None => {
                let slow =
                    self.slow.get_or_insert_with(|| Box::pin(sleep(Duration::from_millis(SLOW_CLIENT_MS))));
                let _ = slow.as_mut().poll(cx);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_log::{DiskFs, Fs, OpenMode};
    use rustix::fs::{Advice, fadvise};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;
    use crate::meters::ShardMeter;
    use crate::net::socket::Socket;

    /// What the current thread has read from the disk.
    fn read_bytes() -> usize {
        let io = std::fs::read_to_string("/proc/thread-self/io").unwrap();
        io.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok()).unwrap()
    }

    #[tokio::test]
    async fn another_thread_loads_what_was_evicted_while_a_client_did_not_read() {
        const BYTES: usize = 24 << 20;
        let file = tempfile::NamedTempFile::new_in(caudal_test_features::directory_on_disk()).unwrap();
        std::fs::write(&file, vec![7; BYTES]).unwrap();
        file.as_file().sync_all().unwrap();
        let map = DiskFs.open(file.path(), OpenMode::Read).unwrap().map(BYTES as u64).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut server = Socket::new(listener.accept().await.unwrap().0);
        server.limit_stalls(Arc::new(ShardMeter::new(&[])));

        // The pages are evicted while the socket is full, and before the guard has looked at them.
        let mut response = map.slice(0, BYTES);
        while server.evictions.slow.is_none() {
            timeout(Duration::from_millis(1), server.write_all_buf(&mut response)).await.unwrap_err();
        }
        server.evictions.slow.as_mut().unwrap().await;
        fadvise(file.as_file(), 0, None, Advice::DontNeed).unwrap();

        let before = read_bytes();
        let mut received = vec![0; BYTES];
        tokio::try_join!(server.write_all_buf(&mut response), client.read_exact(&mut received)).unwrap();
        assert!(received == vec![7; BYTES]);
        assert!(read_bytes() - before < BYTES / 8, "the sender has read {} bytes", read_bytes() - before);
    }
}
