//! The transactional producer: writes records and offsets that become visible together or not at all.
//!
//! It has no background task. Records are collected in batches (`transaction/batches.rs`), which are sent when one is full and at
//! the commit. Every request can be repeated without harm (`transaction/requests.rs`).

mod batches;
mod processor;
mod requests;
mod stable_offsets;

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, SystemTime};

use caudal_proto::batch::Codec;
use caudal_proto::v1::{self as wire, Reason};

use self::batches::Batches;
use self::requests::Coordinator;
pub(crate) use self::requests::{Attempts, is_transient};
use crate::client::Client;
use crate::config::TRANSACTION_TIMEOUT;
use crate::consumer::Consumer;
use crate::delay::DueTime;
use crate::error::{Error, ErrorKind};
use crate::group::NewOffset;
use crate::record::NewRecord;

pub use processor::{OutputRecord, Processor, ProcessorBuilder};

/// Builds a [`TransactionalProducer`].
#[derive(Debug, Clone)]
pub struct TransactionalProducerBuilder {
    client: Client,
    id: String,
    timeout: Duration,
    codec: Codec,
}

impl TransactionalProducerBuilder {
    pub(crate) fn new(client: Client, id: String) -> Self {
        TransactionalProducerBuilder { client, id, timeout: TRANSACTION_TIMEOUT, codec: Codec::None }
    }

    /// How long a transaction may be open before its coordinator aborts it: at most 24 hours, and one minute by default. After
    /// a crash of the producer, readers of its partitions wait this long, unless it is restarted sooner.
    pub fn transaction_timeout(self, timeout: Duration) -> Self {
        TransactionalProducerBuilder { timeout, ..self }
    }

    /// The compression of whole batches. The default is none.
    pub fn codec(self, codec: Codec) -> Self {
        TransactionalProducerBuilder { codec, ..self }
    }

    /// Takes the transactional id over. This aborts the open transaction of its previous producer, and fences that producer.
    ///
    /// # Errors
    /// `Invalid` for an id or a timeout outside its range; `Denied`; or the call failed.
    pub async fn build(self) -> Result<TransactionalProducer, Error> {
        let TransactionalProducerBuilder { client, id, timeout, codec } = self;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let mut coordinator = Coordinator::of_transaction(client.clone(), id.clone());
        let producer = coordinator.init(timeout_ms, None).await?;
        Ok(TransactionalProducer {
            batches: Batches::new(client.clone(), id.clone(), codec),
            client,
            id,
            timeout_ms,
            producer,
            coordinator,
            groups: BTreeMap::new(),
            offsets: BTreeMap::new(),
            has_sent: false,
            state: State::Idle,
        })
    }
}

/// Writes records to several partitions, and commits offsets of consumer groups, in transactions. Consumers get all records of
/// a transaction after it has committed, and none if it is aborted.
///
/// ```no_run
/// # use caudal_client::NewRecord;
/// # async fn run(client: caudal_client::Client) -> Result<(), caudal_client::Error> {
/// let mut producer = client.transactional_producer("transfers-1").build().await?;
/// producer.begin()?;
/// producer.send(NewRecord::to("debits").key("ann").value("10")).await?;
/// producer.send(NewRecord::to("credits").key("bob").value("10")).await?;
/// producer.commit().await?;
/// # Ok(())
/// # }
/// ```
///
/// Each instance of a service needs its own transactional id, and should keep it across restarts. To read, transform and write
/// records exactly once, use a [`Processor`].
///
/// # Errors
/// Requests follow leaders and coordinators, and are repeated within the client's request timeout. After an error:
///
/// * [`ErrorKind::UnknownOutcome`] from `commit`: the transaction may have committed. Call `commit` again to find out.
/// * Any other error, or a cancelled `send` or `flush`: the transaction cannot commit. Call `abort`, and begin again.
/// * [`ErrorKind::Fenced`] from `abort`: another producer has taken the transactional id over. This one must stop.
///
/// If the producer is dropped, its open transaction is aborted after its timeout.
pub struct TransactionalProducer {
    client: Client,
    id: String,
    timeout_ms: u32,
    producer: wire::ProducerEpoch,
    coordinator: Coordinator,
    /// The coordinators of groups, by name.
    groups: BTreeMap<String, Coordinator>,
    batches: Batches,
    /// By group. They are sent once, at the commit, so that a late request cannot replace newer offsets.
    offsets: BTreeMap<String, GroupOffsets>,
    /// Whether a broker may know the current transaction.
    has_sent: bool,
    state: State,
}

struct GroupOffsets {
    member_id: String,
    member_epoch: i32,
    offsets: BTreeMap<(String, i32), NewOffset>,
}

/// The state is changed before each request, so that a cancelled call cannot let part of a transaction commit.
#[derive(Debug)]
enum State {
    Idle,
    Open,
    /// It can only be aborted, for this reason.
    Failed(Error),
    /// The commit was requested, and its outcome is not known.
    Committing,
    /// Another producer has the id.
    Fenced(Error),
}

impl TransactionalProducer {
    /// Begins a transaction. Its timeout runs from when its first records are sent to a broker.
    ///
    /// # Errors
    /// `Invalid` if the previous transaction has not ended; `Fenced`.
    pub fn begin(&mut self) -> Result<(), Error> {
        match &self.state {
            State::Idle => self.state = State::Open,
            State::Fenced(error) => return Err(error.clone()),
            _ => return Err(invalid("the previous transaction has not ended: call commit or abort")),
        }
        Ok(())
    }

    /// Adds a record to the transaction. It waits only to look up a topic, and to send full batches.
    ///
    /// # Errors
    /// `NotFound` for an unknown topic or partition; `Invalid` for a record that is too large; those of
    /// [`TransactionalProducer::flush`].
    pub async fn send(&mut self, record: NewRecord<'_>) -> Result<(), Error> {
        self.check_open()?;
        if self.batches.try_push(&record).is_ok_and(|pushed| pushed) {
            return Ok(());
        }
        self.state = State::Failed(cancelled());
        let sent = async {
            self.batches.look_up(&record).await?;
            while !self.batches.try_push(&record)? {
                self.has_sent = true;
                self.batches.flush(self.producer).await?;
            }
            Ok(())
        };
        let sent = sent.await;
        self.settle(sent)
    }

    /// Looks up these topics together. Otherwise [`TransactionalProducer::send`] spends a round trip on the first record of each
    /// topic. A topic that does not exist is an error of `send`, not of this call.
    pub async fn prefetch_metadata(&mut self, topics: &[&str]) {
        self.batches.prefetch_metadata(topics).await;
    }

    /// Adds a record that is delivered at this time if the transaction commits; see
    /// [`Producer::deliver_at`](crate::Producer::deliver_at).
    ///
    /// # Errors
    /// Those of that method and of [`TransactionalProducer::send`]. The transaction must then be aborted.
    pub async fn deliver_at(&mut self, record: NewRecord<'_>, time: SystemTime) -> Result<(), Error> {
        self.check_open()?;
        self.state = State::Failed(cancelled());
        let due = DueTime::checked(&self.client, record.topic, time).await;
        self.settle(due.as_ref().map(|_| ()).map_err(Error::clone))?;
        let due = due?;
        let headers = due.headers(&record);
        self.send(record.headers(&headers)).await
    }

    /// Sends the records that were added, and waits until they are synced on a majority. [`TransactionalProducer::commit`]
    /// does this too.
    ///
    /// # Errors
    /// `Invalid` if no transaction is open; `Fenced` if it has timed out, or another producer has the id; `Denied`; or a
    /// partition was unavailable for the whole request timeout.
    pub async fn flush(&mut self) -> Result<(), Error> {
        self.check_open()?;
        self.state = State::Failed(cancelled());
        self.has_sent |= !self.batches.is_empty();
        let sent = self.batches.flush(self.producer).await;
        self.settle(sent)
    }

    /// Adds offsets of a consumer's group to the transaction. The commit fails if the consumer no longer has one of the
    /// partitions. Switch its automatic commits off, and end the transaction before you request the event that follows
    /// [`Revoked`](crate::ConsumerEvent::Revoked). After an abort, and after each assignment, call
    /// [`Consumer::seek_to_committed`]. A [`Processor`] does all of this.
    ///
    /// # Errors
    /// `Invalid` if no transaction is open, or the consumer is not in a group.
    pub fn send_offsets(&mut self, consumer: &Consumer, offsets: Vec<NewOffset>) -> Result<(), Error> {
        self.check_open()?;
        let (group, member_id, member_epoch) = match consumer.membership() {
            Ok(membership) => membership,
            Err(error) => return self.settle(Err(error)),
        };
        for offset in offsets {
            // The oldest epoch counts: the partitions must have been this member's ever since.
            let new =
                || GroupOffsets { member_id: member_id.clone(), member_epoch, offsets: BTreeMap::new() };
            let known = self.offsets.entry(group.clone()).or_insert_with(new);
            known.offsets.insert((offset.topic.clone(), offset.partition), offset);
        }
        Ok(())
    }

    /// Sends what remains, and commits the transaction. Consumers get its records a moment after this returns.
    ///
    /// # Errors
    /// `UnknownOutcome`: call this again. After any other error the transaction has not committed: call
    /// [`TransactionalProducer::abort`].
    pub async fn commit(&mut self) -> Result<(), Error> {
        let mut in_doubt = matches!(self.state, State::Committing);
        if !in_doubt {
            self.check_open()?;
            self.state = State::Failed(cancelled());
            let sent = self.send_rest().await;
            self.settle(sent)?;
        }
        if !self.has_sent {
            self.reset(self.producer);
            return Ok(());
        }
        self.state = State::Committing;
        let error = match self.coordinator.end(self.producer, true, &mut in_doubt).await {
            Ok(next) => {
                self.reset(next);
                return Ok(());
            }
            Err(error) => error,
        };
        if !in_doubt || error.reason() == Some(Reason::InvalidTransactionState) {
            return self.settle(Err(error));
        }
        if error.kind() == ErrorKind::Fenced {
            // The coordinator no longer knows the outcome for this producer.
            self.state = State::Fenced(error.clone());
        }
        Err(error.about("the transaction may or may not have committed").of_kind(ErrorKind::UnknownOutcome))
    }

    /// Aborts the transaction, if there is one. The producer can then begin another, even if this one had timed out.
    ///
    /// # Errors
    /// `Fenced` if another producer has taken the id over; `Invalid` while the outcome of a commit is unknown. If the call
    /// failed, repeat it.
    pub async fn abort(&mut self) -> Result<(), Error> {
        match &self.state {
            State::Fenced(error) => return Err(error.clone()),
            State::Committing => return Err(undecided()),
            State::Idle | State::Open | State::Failed(_) => {}
        }
        if !self.has_sent {
            self.reset(self.producer);
            return Ok(());
        }
        self.state = State::Failed(invalid("its abort has begun"));
        let next = match self.coordinator.end(self.producer, false, &mut false).await {
            // The coordinator has forgotten an id that was idle for days.
            Err(error) if error.reason() == Some(Reason::ProducerIdMismatch) => {
                self.coordinator.init(self.timeout_ms, Some(self.producer)).await
            }
            ended => ended,
        };
        if let Some(error) = next.as_ref().err().filter(|error| error.kind() == ErrorKind::Fenced) {
            self.state = State::Fenced(error.clone());
        }
        self.reset(next?);
        Ok(())
    }

    /// Sends the remaining batches and the offsets at the same time.
    async fn send_rest(&mut self) -> Result<(), Error> {
        self.has_sent |= !self.batches.is_empty() || !self.offsets.is_empty();
        let offsets = async {
            for (group, GroupOffsets { member_id, member_epoch, offsets }) in
                std::mem::take(&mut self.offsets)
            {
                let request = wire::CommitOffsetsInTransactionRequest {
                    transactional_id: self.id.clone(),
                    producer: Some(self.producer),
                    group_id: group.clone(),
                    member_id,
                    member_epoch,
                    offsets: offsets.into_values().map(offset_to_commit).collect(),
                };
                let new = |group: &String| Coordinator::of_group(self.client.clone(), group.clone());
                self.groups.entry(group).or_insert_with_key(new).commit_offsets(request).await?;
            }
            Ok(())
        };
        tokio::try_join!(self.batches.flush(self.producer), offsets).map(drop)
    }

    fn check_open(&self) -> Result<(), Error> {
        match &self.state {
            State::Open => Ok(()),
            State::Idle => Err(invalid("no transaction is open: call begin")),
            State::Failed(error) => Err(error.clone().about("the transaction must be aborted")),
            State::Committing => Err(undecided()),
            State::Fenced(error) => Err(error.clone()),
        }
    }

    /// The transaction continues after a step that succeeded, and can only be aborted after any other.
    fn settle(&mut self, result: Result<(), Error>) -> Result<(), Error> {
        // Whether a batch was written does not matter, since the transaction cannot commit.
        let result = result.map_err(|error| match error.kind() {
            ErrorKind::UnknownOutcome => error.of_kind(ErrorKind::TimedOut),
            _ => error,
        });
        self.state = result.clone().err().map_or(State::Open, State::Failed);
        result
    }

    fn reset(&mut self, producer: wire::ProducerEpoch) {
        (self.producer, self.has_sent, self.state) = (producer, false, State::Idle);
        self.batches.clear();
        self.offsets.clear();
    }
}

impl fmt::Debug for TransactionalProducer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("TransactionalProducer");
        fields.field("id", &self.id).field("state", &self.state).finish_non_exhaustive()
    }
}

pub(crate) fn offset_to_commit(new: NewOffset) -> wire::OffsetToCommit {
    let NewOffset { topic, partition, offset, leader_epoch, metadata } = new;
    wire::OffsetToCommit { topic_id: Default::default(), topic, partition, offset, leader_epoch, metadata }
}

fn invalid(message: &str) -> Error {
    Error::new(ErrorKind::Invalid, message)
}

fn cancelled() -> Error {
    invalid("a call was cancelled before it completed")
}

fn undecided() -> Error {
    invalid("the outcome of the commit is not known: call commit again")
}
