//! The deliveries of many records that were sent with one call.

use std::fmt;
use std::sync::Arc;

use super::{Delivery, Outcome};
use crate::error::Error;

/// The records that [`Producer::send_all`](crate::Producer::send_all) has accepted, in their order.
#[must_use = "await `acknowledged`; or drop it with `drop(…)` and rely on `flush`"]
#[derive(Debug, Default)]
pub struct Deliveries {
    /// Records that follow each other in one batch: the first, and their number.
    runs: Vec<(Delivery, u32)>,
    len: usize,
}

impl Deliveries {
    /// Adds the record with this index in its batch.
    #[inline]
    pub(crate) fn push(&mut self, outcome: &Arc<Outcome>, index: u32) {
        self.len += 1;
        match self.runs.last_mut() {
            Some((first, count)) if Arc::ptr_eq(&first.outcome, outcome) && first.index + *count == index => {
                *count += 1;
            }
            _ => self.runs.push((Delivery::new(outcome, index), 1)),
        }
    }

    /// Adds a record that was sent alone.
    pub(crate) fn push_sent(&mut self, delivery: &Delivery) {
        self.push(&delivery.outcome, delivery.index);
    }

    /// The number of records.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there are no records.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Waits until every record is acknowledged or has failed.
    ///
    /// # Errors
    /// That of the first record that has failed. Others may be written: [`Deliveries::iter`] has the result of each.
    pub async fn acknowledged(&self) -> Result<(), Error> {
        let mut result = Ok(());
        for (first, _) in &self.runs {
            result = result.and(Delivery::new(&first.outcome, first.index).await.map(drop));
        }
        result
    }

    /// The delivery of each record.
    pub fn iter(&self) -> impl Iterator<Item = Delivery> + '_ {
        self.runs.iter().flat_map(|(first, count)| {
            (first.index..first.index + count).map(|index| Delivery::new(&first.outcome, index))
        })
    }

    /// Groups the records that follow each other in one batch: the delivery of the first, and their number. Their results
    /// arrive at the same time and are of the same kind.
    pub fn into_runs(self) -> impl Iterator<Item = (Delivery, usize)> {
        self.runs.into_iter().map(|(first, count)| (first, count as usize))
    }
}

/// Why [`Producer::send_all`](crate::Producer::send_all) did not accept a record. Those before it are sent, and those after it
/// are not. `?` turns it into an [`Error`].
pub struct SendAllError {
    pub(crate) error: Error,
    pub(crate) accepted: Deliveries,
}

impl SendAllError {
    /// What [`Producer::send`](crate::Producer::send) returns for that record.
    pub fn error(&self) -> &Error {
        &self.error
    }

    /// The records before it. Their number is its index.
    pub fn accepted(&self) -> &Deliveries {
        &self.accepted
    }
}

impl fmt::Display for SendAllError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the records from index {} onwards were not sent: {}", self.accepted.len, self.error)
    }
}

/// For people, as for [`Error`].
impl fmt::Debug for SendAllError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for SendAllError {}

impl From<SendAllError> for Error {
    fn from(failed: SendAllError) -> Error {
        failed.error
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn a_run_ends_with_its_batch_or_at_another_senders_record() {
        let batches = [0, 1].map(|partition| Outcome::new("t".into(), partition));
        let places = [(0, 0), (0, 1), (0, 3), (1, 4), (1, 5), (0, 4)];
        let mut deliveries = Deliveries::default();
        places.iter().for_each(|(batch, index)| deliveries.push(&batches[*batch], *index));
        let each = deliveries.iter().map(|delivery| (delivery.partition() as usize, delivery.index));
        assert_eq!(each.collect::<Vec<_>>(), places);
        assert_eq!(deliveries.into_runs().map(|(_, count)| count).collect::<Vec<_>>(), [2, 1, 2, 1]);
    }

    #[test]
    fn the_first_failure_is_returned_when_all_have_results() {
        let batches = [0, 1].map(|partition| Outcome::new("t".into(), partition));
        let mut deliveries = Deliveries::default();
        batches.iter().for_each(|batch| deliveries.push(batch, 0));
        let mut waiting = std::pin::pin!(deliveries.acknowledged());
        let mut poll =
            || waiting.as_mut().poll(&mut Context::from_waker(Waker::noop())).map_err(|e| e.kind());
        batches[0].complete(Err(Error::new(ErrorKind::Invalid, "no")));
        assert_eq!(poll(), Poll::Pending);
        batches[1].complete(Err(Error::new(ErrorKind::TimedOut, "late")));
        assert_eq!(poll(), Poll::Ready(Err(ErrorKind::Invalid)));
    }
}
