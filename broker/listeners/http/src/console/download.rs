//! Sends a download that is too long for one request. Each part has the time and the permit of a page.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use caudal_broker_console::Download;
use http_body::{Body, Frame};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::{ConsoleService, Counted};
use crate::connections::Activity;
use crate::limits::{CONSOLE_REQUEST_MS, DOWNLOAD_CHUNK_BYTES};

/// The body of a download. Unless the file is complete it ends with an error, so that the browser reports a failure.
pub(crate) struct Chunks {
    /// `None` marks the end of the file.
    receiver: mpsc::Receiver<Option<Bytes>>,
    has_failed: bool,
}

/// The other end of [`Chunks`].
struct Writer {
    sender: mpsc::Sender<Option<Bytes>>,
    activity: watch::Sender<Activity>,
}

impl ConsoleService {
    /// Reads the rest on the console's thread, as fast as the client receives it, until the client disconnects.
    pub(crate) fn stream(
        self: &Arc<Self>,
        first: Bytes,
        rest: Download,
        activity: watch::Sender<Activity>,
    ) -> Chunks {
        let (sender, receiver) = mpsc::channel(1);
        let service = Arc::clone(self);
        self.runtime.spawn(async move {
            let writer = Writer { sender, activity };
            tokio::select! {
                () = service.write_file(first, rest, &writer) => {}
                () = writer.sender.closed() => {}
            }
        });
        Chunks { receiver, has_failed: false }
    }

    async fn write_file(&self, first: Bytes, mut rest: Download, writer: &Writer) {
        writer.write(first).await;
        while !rest.is_finished() {
            match self.next_part(&mut rest).await {
                Ok(part) => writer.write(part).await,
                // A proxy that uses HTTP/1.0 cannot tell an error from the end, so the file says it too.
                Err(why) => return writer.write(format!("This file is incomplete: {why}\n").into()).await,
            }
        }
        drop(writer.sender.send(None).await);
    }

    async fn next_part(&self, rest: &mut Download) -> Result<Bytes, String> {
        let reading = async {
            // The semaphore is never closed.
            let permit = Arc::clone(&self.in_memory).acquire_owned().await.ok();
            Ok(Bytes::from_owner(Counted { bytes: rest.next_part().await?, _permit: permit }))
        };
        let late = |_| {
            Err(format!("the next records were not read within {} s: try again", CONSOLE_REQUEST_MS / 1000))
        };
        timeout(Duration::from_millis(CONSOLE_REQUEST_MS), reading).await.unwrap_or_else(late)
    }
}

impl Writer {
    /// Every part and every chunk restarts the time limit of the connection.
    async fn write(&self, mut part: Bytes) {
        self.activity.send_replace(Activity::Active);
        while !part.is_empty() {
            let chunk = part.split_to(part.len().min(DOWNLOAD_CHUNK_BYTES));
            if self.sender.send(Some(chunk)).await.is_err() {
                return;
            }
            self.activity.send_replace(Activity::Active);
        }
    }
}

impl Body for Chunks {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match ready!(self.receiver.poll_recv(context)) {
            Some(chunk) => Poll::Ready(chunk.map(|chunk| Ok(Frame::data(chunk)))),
            None if self.has_failed => Poll::Ready(Some(Err(io::Error::other("the download is incomplete")))),
            // An error discards what the connection has buffered, so it first gets a chance to send that.
            None => {
                self.has_failed = true;
                context.waker().wake_by_ref();
                Poll::Pending
            }
        }
    }
}
