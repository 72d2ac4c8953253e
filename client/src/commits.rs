//! Offsets to commit. One message is sent at a time, and the offsets for the next one are collected meanwhile. This module
//! reads no clock: time is an argument.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use caudal_proto::v1 as wire;
use tokio::sync::oneshot;

use crate::config::COMMIT_OFFSETS_MAX;
use crate::error::{Error, ErrorKind};
use crate::retry;
use crate::topic::TopicId;

/// A partition, by its topic's name.
type Key = (Arc<str>, i32);

/// Sends the result of a commit to the call that waits for it.
pub(crate) type Answer = oneshot::Sender<Result<(), Error>>;

/// An offset to commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Offset {
    /// The topic's id, if it is known. It makes sure that the offset never reaches another topic of the same name.
    pub(crate) topic_id: Option<TopicId>,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: Option<i32>,
    pub(crate) metadata: String,
}

impl Offset {
    /// An offset in a partition of this topic.
    pub(crate) fn new(topic_id: TopicId, offset: i64) -> Self {
        Offset { topic_id: Some(topic_id), offset, leader_epoch: None, metadata: String::new() }
    }
}

/// An offset, and the number of the request that it came with. A later request for the same partition replaces it.
type Numbered = (u64, Offset);

/// The commits of one member.
#[derive(Default)]
pub(crate) struct Commits {
    gathered: BTreeMap<Key, Numbered>,
    sent: BTreeMap<Key, Numbered>,
    /// The number of the message that was sent last.
    sequence: u64,
    wishes: u64,
    waiting: Vec<Waiting>,
    not_before: Option<Instant>,
    round: u32,
}

/// A call that waits until all these offsets are committed.
struct Waiting {
    open: BTreeMap<Key, u64>,
    answer: Answer,
}

impl Commits {
    /// Requests that offsets be committed. `answer` gets the result when all are, or the first error.
    pub(crate) fn put(&mut self, offsets: impl IntoIterator<Item = (Key, Offset)>, answer: Option<Answer>) {
        self.wishes += 1;
        let wish = self.wishes;
        let mut open = BTreeMap::new();
        for (key, offset) in offsets {
            if answer.is_some() {
                open.insert(key.clone(), wish);
            }
            self.gathered.insert(key, (wish, offset));
        }
        self.waiting.retain(|waiting| !waiting.answer.is_closed());
        if let Some(answer) = answer {
            self.wait(open, answer);
        }
    }

    fn wait(&mut self, open: BTreeMap<Key, u64>, answer: Answer) {
        if open.is_empty() {
            let _ = answer.send(Ok(()));
        } else {
            self.waiting.push(Waiting { open, answer });
        }
    }

    /// The next message, if there is something to commit and no message is unanswered.
    pub(crate) fn next(&mut self, now: Instant) -> Option<(u64, Vec<wire::OffsetToCommit>)> {
        let may = self.sent.is_empty() && self.not_before.is_none_or(|at| at <= now);
        if !may || self.gathered.is_empty() {
            return None;
        }
        let rest = self.gathered.keys().nth(COMMIT_OFFSETS_MAX).cloned();
        let rest = rest.map(|first| self.gathered.split_off(&first)).unwrap_or_default();
        self.sent = std::mem::replace(&mut self.gathered, rest);
        self.sequence += 1;
        Some((self.sequence, self.sent.iter().map(|(key, (_, offset))| to_wire(key, offset)).collect()))
    }

    /// Handles the answer to a message. Returns what was committed.
    pub(crate) fn answered(
        &mut self,
        sequence: u64,
        errors: &[wire::OffsetError],
        now: Instant,
        jitter: u64,
    ) -> Vec<(Key, Offset)> {
        let mut committed = Vec::new();
        if sequence != self.sequence {
            return committed;
        }
        let mut again = false;
        for (key, (wish, offset)) in std::mem::take(&mut self.sent) {
            let refused = errors.iter().find(|error| is_about(error, &key, &offset));
            let refused = refused.map(|error| Error::refused(error.error.clone().unwrap_or_default()));
            match refused {
                None => {
                    self.tell(&key, wish, None);
                    committed.push((key, offset));
                }
                Some(error) if error.is_retriable() || error.kind() == ErrorKind::UnknownOutcome => {
                    again = true;
                    self.gathered.entry(key).or_insert((wish, offset));
                }
                Some(error) => {
                    let error = error.with("topic", &key.0).with("partition", key.1);
                    tracing::debug!(topic = %key.0, partition = key.1, %error, "cannot commit an offset");
                    self.tell(&key, wish, Some(&error));
                }
            }
        }
        self.round = if again { self.round.saturating_add(1) } else { 0 };
        self.not_before = again.then(|| now + retry::backoff(self.round, jitter));
        committed
    }

    /// An offset was committed or refused. Sends the result to the calls that waited for it.
    fn tell(&mut self, key: &Key, wish: u64, error: Option<&Error>) {
        let mut at = 0;
        while let Some(waiting) = self.waiting.get_mut(at) {
            if waiting.open.get(key).is_some_and(|open| *open <= wish) {
                waiting.open.remove(key);
                if error.is_some() || waiting.open.is_empty() {
                    let answer = self.waiting.swap_remove(at).answer;
                    let _ = answer.send(error.cloned().map_or(Ok(()), Err));
                    continue;
                }
            }
            at += 1;
        }
    }

    /// The stream has ended, so what was sent without an answer is sent again. Committing an offset twice does no harm.
    pub(crate) fn lost(&mut self) {
        for (key, numbered) in std::mem::take(&mut self.sent) {
            self.gathered.entry(key).or_insert(numbered);
        }
        self.not_before = None;
    }

    /// None of these offsets can be committed any more.
    pub(crate) fn fail(&mut self, error: &Error) {
        self.gathered.clear();
        self.sent.clear();
        self.not_before = None;
        for waiting in self.waiting.drain(..) {
            let _ = waiting.answer.send(Err(error.clone()));
        }
    }

    /// The newest offset of a partition that is not committed yet.
    pub(crate) fn pending(&self, key: &Key) -> Option<&Offset> {
        self.gathered.get(key).or_else(|| self.sent.get(key)).map(|(_, offset)| offset)
    }

    /// Everything that is not committed yet.
    pub(crate) fn offsets(&self) -> impl Iterator<Item = (&Key, &Offset)> {
        self.gathered.iter().chain(&self.sent).map(|(key, (_, offset))| (key, offset))
    }

    /// `answer` gets the result when everything that is there now is committed.
    pub(crate) fn flush(&mut self, answer: Answer) {
        // For a partition in both, the newer offset.
        let all = self.sent.iter().chain(&self.gathered);
        let open = all.map(|(key, (wish, _))| (key.clone(), *wish)).collect();
        self.wait(open, answer);
    }

    /// When the next message may be sent; `None` if nothing waits for that.
    pub(crate) fn wake_at(&self) -> Option<Instant> {
        self.not_before.filter(|_| self.sent.is_empty() && !self.gathered.is_empty())
    }
}

fn to_wire((topic, partition): &Key, offset: &Offset) -> wire::OffsetToCommit {
    let id = offset.topic_id.map(|id| Bytes::copy_from_slice(id.as_bytes()));
    wire::OffsetToCommit {
        topic: if id.is_none() { topic.to_string() } else { String::new() },
        topic_id: id.unwrap_or_default(),
        partition: *partition,
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.clone(),
    }
}

fn is_about(error: &wire::OffsetError, (topic, partition): &Key, offset: &Offset) -> bool {
    let same_id = || offset.topic_id.is_some_and(|id| error.topic_id.as_ref() == id.as_bytes());
    error.partition == *partition && (error.topic == **topic || same_id())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn at(partition: i32, offset: i64) -> (Key, Offset) {
        ((Arc::from("t"), partition), Offset::new(TopicId::nil(), offset))
    }

    fn sent(commits: &mut Commits, now: Instant) -> Option<(u64, Vec<(i32, i64)>)> {
        let (sequence, offsets) = commits.next(now)?;
        Some((sequence, offsets.iter().map(|o| (o.partition, o.offset)).collect()))
    }

    fn refused(partition: i32, reason: wire::Reason, retriable: bool) -> wire::OffsetError {
        let error = wire::PartitionError { reason: reason as i32, retriable, ..Default::default() };
        let topic = "t".to_owned();
        wire::OffsetError { topic_id: Bytes::new(), topic, partition, error: Some(error) }
    }

    #[test]
    fn one_message_is_on_its_way_and_later_wishes_gather() {
        let now = crate::clock::now();
        let mut commits = Commits::default();
        assert_eq!(sent(&mut commits, now), None);
        let (first, mut heard_first) = oneshot::channel();
        let (second, mut heard_second) = oneshot::channel();
        commits.put([at(0, 5), at(1, 7)], Some(first));
        assert_eq!(sent(&mut commits, now), Some((1, vec![(0, 5), (1, 7)])));
        commits.put([at(0, 6)], None);
        commits.put([at(0, 8)], Some(second));
        assert_eq!(sent(&mut commits, now), None, "one at a time");
        assert_eq!(commits.pending(&at(0, 0).0).unwrap().offset, 8);
        assert_eq!(commits.answered(9, &[], now, 0), [], "nobody asked that");
        assert_eq!(commits.answered(1, &[], now, 0), [at(0, 5), at(1, 7)]);
        assert!(matches!(heard_first.try_recv(), Ok(Ok(()))));
        assert!(heard_second.try_recv().is_err(), "its offset is not on its way yet");
        assert_eq!(sent(&mut commits, now), Some((2, vec![(0, 8)])), "the newest of a partition");
        commits.answered(2, &[], now, 0);
        assert!(matches!(heard_second.try_recv(), Ok(Ok(()))));
        assert_eq!(commits.offsets().count(), 0);
    }

    #[test]
    fn what_was_on_its_way_when_the_stream_broke_goes_again_unless_there_is_newer() {
        let now = crate::clock::now();
        let mut commits = Commits::default();
        let (answer, mut heard) = oneshot::channel();
        commits.put([at(0, 5), at(1, 7)], Some(answer));
        assert!(commits.next(now).is_some());
        commits.put([at(1, 9)], None);
        commits.lost();
        assert_eq!(commits.answered(1, &[], now, 0), [], "an answer from the dead");
        assert_eq!(sent(&mut commits, now), Some((2, vec![(0, 5), (1, 9)])));
        commits.answered(2, &[], now, 0);
        assert!(matches!(heard.try_recv(), Ok(Ok(()))));
    }

    #[test]
    fn a_refusal_reaches_who_asked_for_that_partition_and_a_busy_broker_is_asked_again() {
        let now = crate::clock::now();
        let mut commits = Commits::default();
        let (bad, mut heard_bad) = oneshot::channel();
        let (good, mut heard_good) = oneshot::channel();
        commits.put([at(0, 1)], Some(bad));
        commits.put([at(1, 2), at(2, 3)], Some(good));
        assert!(commits.next(now).is_some());
        let errors =
            [refused(0, wire::Reason::NotAssigned, false), refused(2, wire::Reason::LeaderNotReady, true)];
        assert_eq!(commits.answered(1, &errors, now, 0), [at(1, 2)]);
        assert_eq!(heard_bad.try_recv().unwrap().unwrap_err().reason(), Some(wire::Reason::NotAssigned));
        assert!(heard_good.try_recv().is_err(), "partition 2 is not decided");
        assert_eq!(sent(&mut commits, now), None, "not at once");
        let later = commits.wake_at().unwrap();
        assert!(later > now && later < now + Duration::from_secs(1));
        assert_eq!(sent(&mut commits, later), Some((2, vec![(2, 3)])));
        commits.fail(&Error::new(ErrorKind::Fenced, "gone"));
        assert_eq!(heard_good.try_recv().unwrap().unwrap_err().kind(), ErrorKind::Fenced);
    }

    #[test]
    fn more_offsets_than_one_message_takes_go_with_the_next() {
        let now = crate::clock::now();
        let mut commits = Commits::default();
        let count = i32::try_from(COMMIT_OFFSETS_MAX).unwrap() + 1;
        let (answer, mut heard) = oneshot::channel();
        commits.put((0..count).map(|partition| at(partition, 1)), Some(answer));
        assert_eq!(commits.next(now).unwrap().1.len(), COMMIT_OFFSETS_MAX);
        commits.answered(1, &[], now, 0);
        assert!(heard.try_recv().is_err());
        assert_eq!(sent(&mut commits, now), Some((2, vec![(count - 1, 1)])));
        commits.answered(2, &[], now, 0);
        assert!(matches!(heard.try_recv(), Ok(Ok(()))));
    }
}
