//! The task of a group member. It keeps the session with the coordinator, and assigns and releases partitions as the group
//! wants. It runs on a thread that the application cannot block.
//!
//! `membership` and `commits` decide what it sends and when; `consumer/sharing.rs` handles its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use caudal_proto::v1 as wire;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use wire::consumer_session_request::Message;
use wire::consumer_session_response::Message as Word;

use super::buffer::{Key, Shared};
use super::session::{self, Session};
use super::sharing::{Given, Parting};
use super::start_offsets::StartOffsets;
use crate::client::Client;
use crate::clock;
use crate::config::ERROR_PAUSE;
use crate::error::{Error, ErrorKind};
use crate::group::{GroupConfig, Subscription};
use crate::membership::{Ending, Membership, Step};

/// If nothing happens, the loop checks its state this often.
const IDLE: Duration = Duration::from_secs(60);

/// Work that runs beside the loop.
pub(super) enum Job {
    Found(Result<String, Error>),
    Opened(Box<Result<Session, Error>>),
    Begun(Vec<StartOffsets>),
    SubscriptionChecked,
}

/// The state of the task.
pub(super) struct Member {
    pub(super) shared: Arc<Shared>,
    pub(super) client: Client,
    pub(super) config: GroupConfig,
    /// The client chooses the id. So if the answer to a join is lost, the join can be repeated without creating a second
    /// member.
    id: String,
    pub(super) membership: Membership,
    pub(super) session: Option<Session>,
    /// The address of the broker with which the session is, or was.
    address: String,
    pub(super) jobs: JoinSet<Job>,
    /// The last assignment from the coordinator.
    pub(super) given: BTreeMap<Key, Given>,
    /// Partitions whose first offset is being looked up.
    pub(super) beginning: BTreeSet<Key>,
    pub(super) begin_at: Option<Instant>,
    /// A warning was logged that the first offset of a partition is not known yet.
    pub(super) is_late_told: bool,
    /// The epoch of an assignment that is not acknowledged yet.
    pub(super) to_ack: Option<i32>,
    /// The subscription that the coordinator knows.
    pub(super) told: Subscription,
    /// The subscription that was checked for missing topics.
    pub(super) checked: Subscription,
    pub(super) commit_at: Option<Instant>,
    pub(super) parting: Option<Parting>,
    /// The application seemed to be stuck, and has requested nothing since.
    pub(super) left_idle: bool,
    /// The last observed value of the application's activity; see `State::pulse`.
    pub(super) pulse: Option<(u64, i64)>,
    pub(super) polled: Instant,
    joined: Option<oneshot::Sender<Result<(), Error>>>,
}

/// The error of a consumer whose task has ended.
pub(super) fn ended() -> Error {
    Error::new(ErrorKind::Closed, "the consumer's group membership has ended: create a new consumer")
}

struct Ended(Arc<Shared>);

impl Drop for Ended {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.lose(&ended());
        if state.group_error().is_none() && !state.closing {
            state.fail_group(ended());
        }
        drop(state);
        self.0.lease.renew(None, clock::session_now());
        self.0.wake.notify_one();
    }
}

/// Runs until the consumer was closed or dropped, and has left the group. `joined` receives the result of the first join.
pub(super) async fn run(
    client: Client,
    shared: Arc<Shared>,
    config: GroupConfig,
    joined: oneshot::Sender<Result<(), Error>>,
) {
    let now = clock::session_now();
    let member = Member {
        membership: Membership::new(now, config.session_timeout),
        commit_at: config.auto_commit.map(|every| now + every),
        shared: shared.clone(),
        client,
        config,
        id: uuid::Uuid::new_v4().to_string(),
        session: None,
        address: String::new(),
        jobs: JoinSet::new(),
        given: BTreeMap::new(),
        beginning: BTreeSet::new(),
        begin_at: None,
        is_late_told: false,
        to_ack: None,
        told: Subscription::default(),
        checked: Subscription::default(),
        parting: None,
        left_idle: false,
        pulse: None,
        polled: now,
        joined: Some(joined),
    };
    // Also if the task is dropped early: the application must not wait for ever.
    let _ended = Ended(shared);
    member.run().await;
}

impl Member {
    async fn run(mut self) {
        loop {
            let now = clock::session_now();
            while let Some(step) = self.membership.step(now) {
                self.take(step, now);
            }
            if self.shared.lease.renew(self.membership.lasts_until(), now) {
                self.shared.lock().wake_reader();
            }
            self.follow(now);
            if self.has_parted(now) {
                return;
            }
            self.rise(now);
            let wake_at = [self.membership.wake_at(), self.wake_at(now)].into_iter().flatten().min();
            let wake_at = wake_at.unwrap_or(now + IDLE);
            let shared = self.shared.clone();
            tokio::select! {
                () = shared.member.notified() => {}
                word = word(&mut self.session) => self.hear(word),
                Some(job) = self.jobs.join_next(), if !self.jobs.is_empty() => match job {
                    Ok(job) => self.on_job(job),
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    Err(_) => {}
                },
                () = tokio::time::sleep(wake_at.saturating_duration_since(now)) => {}
            }
        }
    }

    fn take(&mut self, step: Step, now: Instant) {
        match step {
            Step::Find => {
                if self.session.is_some() {
                    // The coordinator is silent, so other brokers are asked first.
                    self.client.doubt(&self.address);
                }
                let (client, group) = (self.client.clone(), self.config.name.clone());
                self.jobs.spawn(async move { Job::Found(session::find(&client, &group).await) });
            }
            Step::Open(address) => {
                self.hang_up();
                self.address.clone_from(&address);
                let (client, join) = (self.client.clone(), self.join());
                let patience = client.config().connect_timeout.min(self.config.session_timeout / 4);
                self.jobs.spawn(async move {
                    let opened = session::open(&client, &address, join, patience).await;
                    Job::Opened(Box::new(opened))
                });
            }
            Step::Ping => {
                self.feel_pulse(now);
                let polled = now.saturating_duration_since(self.polled);
                let polled_ms_ago = u64::try_from(polled.as_millis()).unwrap_or(u64::MAX);
                self.say(Message::Ping(wire::SessionPing { polled_ms_ago }));
            }
            Step::HangUp => {
                self.hang_up();
                self.note_silence();
            }
            Step::Lost => {
                self.hang_up();
                self.note_silence();
                self.lose("the coordinator did not respond within the session timeout");
            }
        }
    }

    fn join(&mut self) -> wire::SessionJoin {
        let state = self.shared.lock();
        self.told = state.group.as_ref().map(|group| group.subscription.clone()).unwrap_or_default();
        let ms = |time: Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        wire::SessionJoin {
            group_id: self.config.name.clone(),
            member_id: self.id.clone(),
            member_epoch: self.membership.epoch(),
            instance_id: self.config.instance_id.clone().unwrap_or_default(),
            rack_id: self.config.rack.clone().unwrap_or_default(),
            subscription: Some(self.told.wire()),
            assignor: self.config.assignor.map_or("", |assignor| assignor.name()).to_owned(),
            session_timeout_ms: ms(self.config.session_timeout),
            rebalance_timeout_ms: ms(self.config.rebalance_timeout),
            owned: state.claimed(),
        }
    }

    /// Sends a message, if there is a stream. A stream that takes no messages is given up.
    pub(super) fn say(&mut self, message: Message) -> bool {
        let said = self.membership.is_open() && self.session.as_ref().is_some_and(|s| s.say(message));
        if !said && self.session.is_some() {
            let error = Error::new(
                ErrorKind::Unreachable,
                format!("{} no longer accepts messages in this session", self.address),
            );
            self.end(&error);
        }
        said
    }

    pub(super) fn hang_up(&mut self) {
        self.session = None;
        if let Some(group) = &mut self.shared.lock().group {
            group.commits.lost();
        }
    }

    fn on_job(&mut self, job: Job) {
        let now = clock::session_now();
        match job {
            Job::Found(answer) => {
                let error = answer.as_ref().err().cloned();
                let ending = self.membership.found(now, clock::random(), answer);
                if let Some(error) = error {
                    self.fate(ending, &error);
                }
            }
            Job::Opened(opened) => match *opened {
                // The stream may not be needed any more.
                Ok(session) => self.session = self.membership.opened(now).then_some(session),
                Err(error) => self.end(&error),
            },
            Job::Begun(begun) => self.begin(begun, now),
            Job::SubscriptionChecked => {}
        }
    }

    fn hear(&mut self, word: Result<Option<wire::ConsumerSessionResponse>, tonic::Status>) {
        let now = clock::session_now();
        let word = match word {
            Ok(Some(word)) => word.message,
            Ok(None) => {
                let error =
                    Error::new(ErrorKind::Unreachable, format!("{} closed the session", self.address));
                return self.end(&error);
            }
            // The session's login has ended. A new session logs in again, and only a refusal of that is final.
            Err(status) if status.code() == tonic::Code::Unauthenticated => {
                return self.end(&Error::status(&self.address, status).of_kind(ErrorKind::Unreachable));
            }
            Err(status) => return self.end(&Error::status(&self.address, status)),
        };
        match word {
            Some(Word::Assignment(assignment)) => {
                let interval = Duration::from_millis(u64::from(assignment.heartbeat_interval_ms));
                self.membership.assigned(now, assignment.member_epoch, interval);
                self.to_ack = Some(assignment.member_epoch);
                if let Some(group) = &mut self.shared.lock().group {
                    (group.member_id, group.epoch) = (self.id.clone(), assignment.member_epoch);
                    group.failed = None;
                    group.outage.end(format_args!("the member of group {:?}", self.config.name), now);
                }
                match super::sharing::given(assignment) {
                    Ok(given) if self.parting.is_none() => self.given = given,
                    Ok(_) => {}
                    Err(error) => return self.end(&error),
                }
                if let Some(joined) = self.joined.take() {
                    let _ = joined.send(Ok(()));
                }
            }
            Some(Word::CommitResult(result)) => {
                self.membership.answered();
                self.committed(&result, now);
            }
            Some(Word::Pong(_)) => self.membership.answered(),
            Some(Word::Fenced(fenced)) => self.end(&Error::refused(fenced.error.unwrap_or_default())),
            // A message of a newer broker.
            None => {}
        }
    }

    /// The stream has ended, or could not be opened.
    pub(super) fn end(&mut self, error: &Error) {
        tracing::debug!(group = %self.config.name, address = %self.address, %error, "no session");
        self.client.doubt_answer();
        self.hang_up();
        let ending = self.membership.ended(clock::session_now(), clock::random(), error);
        self.fate(ending, error);
    }

    fn note_silence(&self) {
        let message =
            format!("{}, the coordinator of group {:?}, is not responding", self.address, self.config.name);
        self.note_outage(Error::new(ErrorKind::TimedOut, message));
    }

    fn note_outage(&self, error: Error) {
        if self.parting.is_some() {
            return;
        }
        self.shared.health.count_retry();
        if let Some(group) = &mut self.shared.lock().group {
            group.outage.note(error, clock::session_now());
        }
    }

    fn fate(&mut self, ending: Ending, error: &Error) {
        if !self.membership.is_open() {
            self.note_outage(error.clone());
        }
        match ending {
            Ending::Again => {}
            Ending::Anew => self.lose(error.message()),
            Ending::Refused => self.on_rejected(error),
        }
    }

    fn on_rejected(&mut self, error: &Error) {
        let was_member = self.shared.lock().group_error().is_none();
        if was_member {
            self.lose(error.message());
        }
        self.shared.lock().fail_group(error.clone());

        if let Some(joined) = self.joined.take() {
            let _ = joined.send(Err(error.clone()));
        } else if error.kind() == ErrorKind::Denied {
            // An operator can restore the permission at any time.
            self.membership.again(clock::session_now() + ERROR_PAUSE);
        }
    }
}

/// The coordinator's next message. Waits for ever while there is no session.
async fn word(session: &mut Option<Session>) -> Result<Option<wire::ConsumerSessionResponse>, tonic::Status> {
    match session {
        Some(session) => session.words.message().await,
        None => std::future::pending().await,
    }
}
