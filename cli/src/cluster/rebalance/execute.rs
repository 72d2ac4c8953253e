//! Starts the moves of a plan, a few at a time, and follows them until they finish.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use caudal_client::administration::cluster::MoveOptions;
use caudal_client::administration::topics::{PartitionScope, PartitionState};
use caudal_client::{Admin, Error, ErrorKind, Reason};

use super::slots::Slots;
use super::{Move, cancel, nodes_of};
use crate::clock;
use crate::cluster::topic_partition::numbers;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::signals::EndSignals;

/// The shortest pause between two polls. In a large cluster it is [`PAUSE_PER_POLL`] times the duration of a poll.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_PER_POLL: u32 = 4;

/// How long errors are retried, and how long a broker may take to learn of a move.
const PATIENCE: Duration = Duration::from_secs(60);

const CONTINUE: &str = "moves that have started continue; run the command again to resume, or with --cancel";

type States<'a> = BTreeMap<(&'a str, i32), &'a PartitionState>;

/// The state of a partition, compared with its planned move.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    NotStarted,
    Moving,
    Done,
    Deleted,
    /// Something else has moved it, or is cancelling the move.
    Diverged,
}

fn progress(planned: &Move, state: Option<&PartitionState>) -> Progress {
    match state {
        None => Progress::Deleted,
        Some(state) if !state.is_balancing() && state.moving_to == planned.to => Progress::Moving,
        Some(state) if !state.is_balancing() && !state.moving_to.is_empty() => Progress::Diverged,
        Some(state) if nodes_of(state) == planned.to => Progress::Done,
        Some(state) if nodes_of(state) == planned.from => Progress::NotStarted,
        Some(_) => Progress::Diverged,
    }
}

struct Running {
    planned: Move,
    started: Instant,
    /// When it is reported as slow; `None` once it has been.
    overdue: Option<Instant>,
}

struct Execution<'a> {
    context: &'a Context,
    admin: &'a Admin,
    waiting: VecDeque<Move>,
    running: Vec<Running>,
    slots: Slots,
    total: usize,
    finished: usize,
    /// Whether something else has cancelled or replaced a move, which makes the plan obsolete.
    has_diverged: bool,
    is_paused: bool,
}

/// Runs the moves; each broker receives at most `rate` bytes per second. A signal cancels those in progress.
pub(super) async fn execute(
    context: &Context,
    admin: &Admin,
    moves: Vec<Move>,
    rate: u64,
) -> Result<(), Failure> {
    let mut signals = EndSignals::listen()?;
    let mut execution = Execution {
        context,
        admin,
        total: moves.len(),
        waiting: VecDeque::new(),
        running: Vec::new(),
        slots: Slots::new(rate),
        finished: 0,
        has_diverged: false,
        is_paused: false,
    };
    for planned in moves {
        match planned.in_progress {
            true => {
                let running = execution.admit(planned);
                execution.running.push(running);
            }
            false => execution.waiting.push_back(planned),
        }
    }
    let mut succeeded = clock::now();
    while !(execution.waiting.is_empty() && execution.running.is_empty()) {
        let mut pause = PAUSE_MIN;
        match execution.step().await {
            Ok(poll) => (succeeded, pause) = (clock::now(), pause.max(poll * PAUSE_PER_POLL)),
            Err(error) if is_transient(&error) && clock::now() - succeeded < PATIENCE => {
                context.detail(&format!("retrying: {error}"));
            }
            Err(error) => {
                context.note(CONTINUE);
                return Err(error.into());
            }
        }
        tokio::select! {
            biased;
            () = signals.next() => {
                let running = execution.running.iter().map(|it| (it.planned.topic.as_str(), it.planned.partition));
                tokio::select! {
                    cancelled = cancel(context, admin, running) => cancelled.map(drop)?,
                    () = signals.next() => context.note(CONTINUE),
                }
                return Err(Failure::interrupted());
            }
            () = tokio::time::sleep(pause) => {}
        }
    }
    if execution.has_diverged {
        let done = format!("{} of {}", execution.finished, counted(execution.total as u64, "move"));
        let line = format!("the rebalance stopped after {done}: run the command again for a new plan");
        return Err(Failure::new(Code::Partly, line));
    }
    Ok(())
}

/// Whether the next poll may clear it up. If a move has started despite the error, that poll shows it.
fn is_transient(error: &Error) -> bool {
    let kinds = [
        ErrorKind::Busy,
        ErrorKind::TimedOut,
        ErrorKind::Unreachable,
        ErrorKind::UnknownOutcome,
        ErrorKind::NotFound,
    ];
    kinds.contains(&error.kind()) || error.reason() == Some(Reason::MoveUnderWay)
}

impl Execution<'_> {
    /// Polls the cluster and acts on it. Returns the duration of the poll.
    async fn step(&mut self) -> Result<Duration, Error> {
        let began = clock::now();
        let nodes = self.admin.describe_cluster().await?.nodes;
        let states = self.admin.partition_states(PartitionScope::UserTopics).await?;
        let poll = clock::now() - began;
        let states: States<'_> = states.iter().map(|it| ((it.topic.as_str(), it.partition), it)).collect();
        for running in std::mem::take(&mut self.running) {
            let state = states.get(&(running.planned.topic.as_str(), running.planned.partition)).copied();
            self.check(running, state).await;
        }
        self.slots.release(clock::now());
        let down = nodes.iter().find(|node| !node.up);
        if let Some(node) = down.filter(|_| !self.is_paused) {
            self.context
                .note(&format!("node {} is down: no further moves start until it is back", node.node_id));
        }
        self.is_paused = down.is_some();
        if !self.is_paused {
            self.start_moves(&states).await?;
        }
        Ok(poll)
    }

    async fn start_moves(&mut self, states: &States<'_>) -> Result<(), Error> {
        for _ in 0..self.waiting.len() {
            let Some(planned) = self.waiting.front() else { break };
            if !self.slots.has_room_for(planned) {
                self.waiting.rotate_left(1);
                continue;
            }
            let Move { topic, partition, to, .. } = planned;
            let state = states.get(&(topic.as_str(), *partition)).copied();
            let is_new = progress(planned, state) == Progress::NotStarted;
            if is_new {
                let options = MoveOptions::at_rate(self.slots.rate_of(planned));
                self.admin.move_partition(topic, *partition, to, options).await?;
            }
            let Some(planned) = self.waiting.pop_front() else { break };
            let running = self.admit(planned);
            match is_new {
                true => self.running.push(running),
                // At once, so that a signal cannot cancel a move that something else has started.
                false => self.check(running, state).await,
            }
        }
        Ok(())
    }

    /// Gives a move its slots.
    fn admit(&mut self, planned: Move) -> Running {
        self.slots.take(&planned);
        let started = clock::now();
        let overdue = Some(started + 2 * self.slots.duration_of(&planned) + PATIENCE);
        Running { planned, started, overdue }
    }

    /// Reports a move that has ended, and keeps any other.
    async fn check(&mut self, mut running: Running, state: Option<&PartitionState>) {
        let (planned, now) = (&running.planned, clock::now());
        let name = format!("{}:{}", planned.topic, planned.partition);
        let outcome = match progress(planned, state) {
            Progress::NotStarted if now - running.started < PATIENCE => return self.running.push(running),
            Progress::Moving => {
                if running.overdue.take_if(|overdue| *overdue <= now).is_some() {
                    self.context.note(&format!("{name} is moving slowly: see caudal cluster move-status"));
                }
                return self.running.push(running);
            }
            Progress::NotStarted | Progress::Diverged => {
                self.context
                    .note(&format!("the move of {name} was cancelled or replaced: no further moves start"));
                self.has_diverged = true;
                self.waiting.clear();
                return;
            }
            Progress::Deleted => "was deleted".to_owned(),
            Progress::Done => {
                if let Some(&first) =
                    planned.to.first().filter(|it| state.and_then(|it| it.leader_node) != Some(**it))
                {
                    // If this fails, the brokers elect the preferred leader by themselves a little later.
                    let _ = self.admin.transfer_leader(&planned.topic, planned.partition, first).await;
                }
                format!("is on nodes {}", numbers(&planned.to))
            }
        };
        self.finished += 1;
        self.context.note(&format!("[{}/{}] {name} {outcome}", self.finished, self.total));
        self.slots.finish(running.planned, running.started);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::layout::partition_on;

    #[test]
    fn a_partition_that_something_else_has_moved_is_recognized() {
        let (from, to) = (vec![1, 2, 3], vec![1, 2, 4]);
        let planned = Move { topic: "t".into(), partition: 0, from, to, bytes: 0, in_progress: false };
        for (nodes, moving_to, expected) in [
            (&[1, 2, 3][..], &[][..], Progress::NotStarted),
            (&[1, 2, 3, 4], &[1, 2, 4], Progress::Moving),
            (&[1, 2, 4], &[], Progress::Done),
            (&[1, 2, 3, 4], &[1, 2, 3], Progress::Diverged),
            (&[1, 2, 3, 4, 5], &[], Progress::Diverged),
        ] {
            let mut state = partition_on(nodes);
            state.moving_to = moving_to.to_vec();
            assert_eq!(progress(&planned, Some(&state)), expected);
        }
    }
}
