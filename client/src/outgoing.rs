//! The sending side of a stream: a queue of limited length that knows how many messages the transport has taken.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};

use tokio::sync::{Notify, mpsc};
use tokio_stream::Stream;

/// The end for the sender.
pub(crate) struct Outgoing<T> {
    queue: mpsc::Sender<T>,
    taken: Arc<AtomicU64>,
}

/// The end for the transport.
pub(crate) struct Requests<T> {
    queue: mpsc::Receiver<T>,
    taken: Arc<AtomicU64>,
    drained: Arc<Notify>,
    tells_each: bool,
}

/// A queue for `length` messages. `drained` is notified when the transport takes one from a full queue.
pub(crate) fn queue<T>(length: usize, drained: Arc<Notify>) -> (Outgoing<T>, Requests<T>) {
    let (sender, receiver) = mpsc::channel(length);
    let taken = Arc::new(AtomicU64::new(0));
    (
        Outgoing { queue: sender, taken: taken.clone() },
        Requests { queue: receiver, taken, drained, tells_each: false },
    )
}

impl<T> Outgoing<T> {
    /// Whether there is room for a message.
    pub(crate) fn has_room(&self) -> bool {
        self.queue.capacity() > 0
    }

    /// Adds a message. Returns whether there was room and the transport still reads.
    pub(crate) fn put(&self, message: T) -> bool {
        self.queue.try_send(message).is_ok()
    }

    /// How many messages the transport has taken so far.
    pub(crate) fn taken(&self) -> u64 {
        self.taken.load(Ordering::Acquire)
    }
}

impl<T> Requests<T> {
    /// Sets whether `drained` is notified for every message, because the sender waits for [`Outgoing::taken`].
    pub(crate) fn telling_each(self, tells_each: bool) -> Requests<T> {
        Requests { tells_each, ..self }
    }
}

impl<T> Stream for Requests<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let polled = self.queue.poll_recv(cx);
        if let Poll::Ready(Some(_)) = polled {
            self.taken.fetch_add(1, Ordering::Release);
            // No room at all means that the sender has filled it again meanwhile.
            if self.tells_each || self.queue.capacity() <= 1 {
                self.drained.notify_one();
            }
        }
        polled
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn a_sender_is_woken_only_if_it_may_wait() {
        for (each, expected) in [(false, [true, false, false]), (true, [true; 3])] {
            let drained = Arc::new(Notify::new());
            let (outgoing, requests) = queue(3, drained.clone());
            let mut requests = requests.telling_each(each);
            assert_eq!([(); 4].map(|()| outgoing.put(())), [true, true, true, false]);
            let cx = &mut Context::from_waker(Waker::noop());
            let woken = [(); 3].map(|()| {
                assert!(Pin::new(&mut requests).poll_next(cx).is_ready());
                std::pin::pin!(drained.notified()).poll(cx).is_ready()
            });
            assert_eq!(woken, expected);
        }
    }
}
