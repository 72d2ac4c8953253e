//! Reads the messages that follow `open`, and keeps only the highest acknowledgement.
//!
//! A task of its own does that, because h2 closes a connection on which a few thousand small messages lie unread. The stream's
//! task may have to wait for its turn, and a client with a large window sends that many at once.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use caudal_broker_api::errors::{invalid, partition_error};
use caudal_proto::v1::consume_request::Message;
use caudal_proto::v1::{self, PartitionError};
use tokio::sync::watch;
use tonic::Streaming;

use super::job::Job;
use super::problems;

pub(super) struct Acknowledgements {
    /// The sequence number of the last record that was sent.
    last_sequence: Arc<AtomicU64>,
    received: watch::Receiver<Received>,
    _reading: Job<()>,
}

/// What the client has sent so far.
#[derive(Clone, Default)]
pub(super) struct Received {
    /// The highest valid `done`.
    pub done: u64,
    /// Set once the request stream is closed, is broken, or has had an invalid message.
    pub end: Option<Result<(), PartitionError>>,
}

impl Acknowledgements {
    pub(super) fn read(mut requests: Streaming<v1::ConsumeRequest>) -> Acknowledgements {
        let last_sequence = Arc::new(AtomicU64::new(0));
        let (sender, received) = watch::channel(Received::default());

        let last = Arc::clone(&last_sequence);
        let _reading = Job::spawn(Duration::ZERO, async move {
            let end = read_all(&mut requests, &last, &sender).await;
            sender.send_modify(|received| received.end = Some(end));
            // The request stream lives as long as the call, whose status is still to be sent.
            pending().await
        });
        Acknowledgements { last_sequence, received, _reading }
    }

    /// Call it before the records up to this number are sent.
    pub(super) fn allow(&self, last_sequence: u64) {
        self.last_sequence.store(last_sequence, Ordering::Relaxed);
    }

    /// Waits until there is something that [`Acknowledgements::take`] has not returned. Safe to cancel.
    pub(super) async fn changed(&mut self) {
        // The task ends only if the runtime shuts down.
        if self.received.changed().await.is_err() {
            pending::<()>().await;
        }
    }

    pub(super) fn take(&mut self) -> Received {
        self.received.borrow_and_update().clone()
    }
}

async fn read_all(
    requests: &mut Streaming<v1::ConsumeRequest>,
    last_sequence: &AtomicU64,
    received: &watch::Sender<Received>,
) -> Result<(), PartitionError> {
    while let Some(request) = requests.message().await.map_err(problems::broken_request)? {
        let done = check(request, last_sequence.load(Ordering::Relaxed))?;
        received.send_if_modified(|received| {
            let is_higher = done > received.done;
            received.done = received.done.max(done);
            is_higher
        });
    }
    Ok(())
}

/// The sequence number that a message acknowledges.
fn check(request: v1::ConsumeRequest, last: u64) -> Result<u64, PartitionError> {
    let refusal = match request.message {
        Some(Message::Done(sequence)) if sequence <= last => return Ok(sequence),
        Some(Message::Done(sequence)) => invalid(
            "done",
            format!(
                "{sequence} is beyond {last}, the last sequence number of this stream: each stream begins at 1"
            ),
        ),
        Some(Message::Open(_)) => invalid("message", "`open` is allowed only as the first message"),
        None => invalid("message", "expected `done`"),
    };
    Err(partition_error(&refusal))
}
