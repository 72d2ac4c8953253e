//! The records of a consumer as a stream.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use super::Consumer;
use crate::error::{Error, ErrorKind};
use crate::record::Record;

/// The records of a [`Consumer`], for stream combinators: see [`Consumer::records`].
#[derive(Debug)]
pub struct Records<'a>(State<'a>);

#[derive(Debug)]
enum State<'a> {
    Reading(&'a mut Consumer),
    /// The consumer commits automatically. The stream ends after this error.
    Rejected(Option<Error>),
}

impl<'a> Records<'a> {
    pub(super) fn new(consumer: &'a mut Consumer) -> Records<'a> {
        let group = consumer.handle.shared().config.group.as_ref();
        if group.is_none_or(|group| group.auto_commit.is_none()) {
            return Records(State::Reading(consumer));
        }

        let message = "a stream cannot tell which records are finished, so it cannot commit automatically: use \
                       Consumer::next or Consumer::handle_concurrently, or GroupConfig::auto_commit(None)";
        Records(State::Rejected(Some(Error::new(ErrorKind::Invalid, message))))
    }
}

impl Stream for Records<'_> {
    type Item = Result<Record, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match &mut self.0 {
            State::Reading(consumer) => {
                // Without this, a task that always finds a record would keep others from running.
                ready!(tokio::task::coop::poll_proceed(cx)).made_progress();
                consumer.poll_record(cx).map(Result::transpose)
            }
            State::Rejected(error) => Poll::Ready(error.take().map(Err)),
        }
    }
}
