//! Sends large stored batches with `sendfile`. The reader has verified the same pages through their map.

use std::io::{ErrorKind, IoSlice};
use std::os::fd::AsFd;
use std::task::{Context, Poll, ready};

use caudal_broker_fs::{mapped_file, platform};
use tokio::io::Interest;
use tokio::net::TcpStream;

use crate::limits::ZERO_COPY_BYTES_MIN;

/// Writes the first large mapped slice, or the slices before it. Returns `None` if the caller must do an ordinary write: there
/// is no such slice, or the call failed, for example because the file system does not support it.
pub(super) fn poll_write(
    tcp: &TcpStream,
    cx: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> Poll<Option<usize>> {
    let mut large = slices.iter().enumerate().filter(|(_, slice)| slice.len() >= ZERO_COPY_BYTES_MIN);
    let Some((index, (file, position))) = large.find_map(|(index, slice)| Some((index, mapped_file(slice)?)))
    else {
        return Poll::Ready(None);
    };
    let before = &slices[..index];
    let write = || match before.iter().all(|slice| slice.is_empty()) {
        true => platform::send_file(tcp.as_fd(), &file, position, slices[index].len()),
        // Headers share a packet with their batch.
        false => platform::send_more(tcp.as_fd(), before),
    };
    while ready!(tcp.poll_write_ready(cx)).is_ok() {
        match tcp.try_io(Interest::WRITABLE, write) {
            Ok(written @ 1..) => return Poll::Ready(Some(written)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => break,
        }
    }
    Poll::Ready(None)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;

    use bytes::Buf;
    use caudal_broker_log::{Disk, DiskFs, Fs, Left, Map, MetaLog, OpenMode, paths};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::limits::REMOVAL_STEP_BYTES;
    use crate::net::socket::Socket;

    const FILE_BYTES: usize = REMOVAL_STEP_BYTES as usize + 50_000;

    async fn setup(directory: &Path) -> (Arc<dyn Map>, Socket, TcpStream) {
        let (path, pattern) = (directory.join("segment"), Vec::from_iter(1..=251_u8));
        std::fs::create_dir_all(directory).unwrap();
        std::fs::write(&path, &pattern.repeat(FILE_BYTES / 250)[..FILE_BYTES]).unwrap();
        let map = DiskFs.open(&path, OpenMode::Read).unwrap().map(FILE_BYTES as u64).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (map, Socket::new(listener.accept().await.unwrap().0), client)
    }

    #[tokio::test]
    async fn mapped_and_other_bytes_arrive_in_order_through_partial_writes() {
        let directory = tempfile::tempdir().unwrap();
        let (map, mut server, mut client) = setup(directory.path()).await;
        let (first, heap, last) = (map.slice(7, 8_000_000), vec![0; 100_000], map.slice(1001, 70_000));
        let expected = [b"head", &first[..], &heap, &last, b"tail"].concat();
        let mut all = Buf::chain(&b"head"[..], first).chain(&heap[..]).chain(last).chain(&b"tail"[..]);
        let mut received = vec![0; expected.len()];
        tokio::try_join!(server.write_all_buf(&mut all), client.read_exact(&mut received)).unwrap();
        assert!(received == expected);
    }

    #[tokio::test]
    async fn deleting_a_segment_does_not_change_bytes_in_flight() {
        let root = tempfile::tempdir().unwrap();
        let meta = MetaLog::open(Arc::new(DiskFs), root.path()).unwrap();
        let mut removals =
            Disk::new(Arc::new(DiskFs), root.path().to_owned(), meta).removals(REMOVAL_STEP_BYTES);
        let (map, mut server, mut client) = setup(&paths::removed_dir(root.path())).await;
        let expected = map.slice(0, ZERO_COPY_BYTES_MIN).to_vec();
        server.write_all_buf(&mut map.slice(0, ZERO_COPY_BYTES_MIN)).await.unwrap();
        drop((map, server));
        while removals.step().unwrap() != Left::Nothing {}
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        assert!(received == expected);
    }
}
