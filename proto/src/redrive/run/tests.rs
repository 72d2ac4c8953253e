//! Redrives against a cluster in memory, with failures between any two calls.

use std::pin::pin;
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use super::*;
use crate::batch::{Builder, Codec};
use crate::redrive::Fetched;

#[derive(Default)]
struct State {
    annotation: String,
    /// The values of the acknowledged records.
    produced: String,
    /// A record with this value is not acknowledged.
    failing: Option<char>,
    cannot_store: bool,
    /// Another run stores this just before the next change of the progress.
    concurrent: Option<&'static str>,
    is_out_of_time: bool,
}

/// Its dead letter topic has one batch, with a letter for each character.
struct Memory {
    values: &'static str,
    state: Mutex<State>,
}

impl Memory {
    fn new(values: &'static str) -> Memory {
        Memory { values, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn run(&self, letters: Letters) -> Result<Counts, String> {
        let plan = Plan {
            queue: "jobs".to_owned(),
            dead_letter_topic: "failed".to_owned(),
            topic_id: "id".to_owned(),
            annotation: self.state().annotation.clone(),
            sources: [("tasks".to_owned(), 1)].into(),
            ..Plan::default()
        };
        match pin!(run(self, plan, letters)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result,
            Poll::Pending => unreachable!("no call waits"),
        }
    }

    fn one(&self, offset: i64) -> Result<u64, String> {
        Ok(self.run(Letters::One { partition: 0, offset })?.records)
    }

    fn all(&self) -> Result<Counts, String> {
        self.run(Letters::Before(vec![(0, self.values.len() as i64)]))
    }
}

impl Cluster for Memory {
    type Error = String;

    async fn fetch(&self, _: &str, _: i32, _: i64, _: u32) -> Result<Fetched, String> {
        let headers = [
            ("__dlq.errors.group", "jobs"),
            ("__dlq.errors.topic", "tasks"),
            ("__dlq.errors.partition", "0"),
        ];
        let mut builder = Builder::new();
        for value in self.values.as_bytes().chunks(1) {
            builder
                .push(0, None, Some(value), headers.map(|(name, text)| (name, Some(text.as_bytes()))))
                .unwrap();
        }
        let batches = vec![builder.finish(Codec::None, None).unwrap()];
        Ok(Fetched { batches, next_offset: self.values.len() as i64, log_start: 0 })
    }

    async fn produce(&self, retries: &[Retry]) -> (usize, Result<(), String>) {
        let mut state = self.state();
        for (count, retry) in retries.iter().enumerate() {
            let value = char::from(retry.record.value.as_ref().unwrap()[0]);
            if state.failing == Some(value) {
                return (count, Err("the leader was lost".to_owned()));
            }
            state.produced.push(value);
        }
        (retries.len(), Ok(()))
    }

    async fn check_progress(&self, _: String) -> Result<(), String> {
        Ok(())
    }

    async fn replace_progress(&self, expected: String, text: String) -> Result<String, String> {
        let mut state = self.state();
        if state.cannot_store {
            return Err("the coordinator was lost".to_owned());
        }
        if let Some(other) = state.concurrent.take() {
            state.annotation = other.to_owned();
        }
        if state.annotation == expected {
            state.annotation = text;
        }
        Ok(state.annotation.clone())
    }

    fn now_ms(&self) -> i64 {
        0
    }

    fn is_out_of_time(&self) -> bool {
        self.state().is_out_of_time
    }

    fn error(problem: Problem) -> String {
        problem.to_string()
    }

    fn with_context(error: String, context: String) -> String {
        format!("{context}: {error}")
    }
}

#[test]
fn a_letter_that_was_not_acknowledged_stays_pending() {
    let cluster = Memory::new("abc");
    cluster.state().failing = Some('b');
    let expected = "cannot redrive offset 1 of failed:0: the leader was lost";
    assert_eq!(cluster.one(1).unwrap_err(), expected);
    assert_eq!(cluster.all().unwrap_err(), expected);
    cluster.state().failing = None;
    assert_eq!(cluster.all().unwrap().records, 2);
    assert_eq!(cluster.state().produced, "abc");
}

#[test]
fn progress_that_cannot_be_stored_is_reported() {
    let cluster = Memory::new("ab");
    cluster.state().cannot_store = true;
    assert!(cluster.one(1).unwrap_err().contains("the next redrive may repeat records"));
    assert_eq!(cluster.state().produced, "b");
}

#[test]
fn concurrent_runs_keep_each_others_progress() {
    let cluster = Memory::new("abcde");
    cluster.state().concurrent = Some("id r0:3");
    assert_eq!(cluster.one(1), Ok(1));
    assert_eq!(cluster.state().annotation, "id r0:1 r0:3");
    cluster.state().concurrent = Some("id r0:1 r0:3 r1:7");
    assert_eq!(cluster.all().unwrap().records, 3);
    assert_eq!(cluster.state().annotation, "id 0:5 r1:7");
    assert_eq!(cluster.state().produced, "bace");
}

#[test]
fn runs_that_are_out_of_time_still_advance() {
    let cluster = Memory::new("abc");
    cluster.state().is_out_of_time = true;
    let incomplete = [(); 3].map(|()| cluster.all().unwrap().is_incomplete);
    assert_eq!(incomplete, [true, true, false]);
    assert_eq!(cluster.state().produced, "abc");
}

#[test]
fn a_retry_beyond_the_limit_produces_nothing_but_the_oldest_letter_can_be_retried() {
    let cluster = Memory::new("abc");
    let marks: String = (1..=RETRIED_MAX).map(|offset| format!(" r1:{offset}")).collect();
    cluster.state().annotation = format!("id{marks}");
    assert!(cluster.one(2).unwrap_err().contains("which is the limit"));
    assert_eq!(cluster.one(0), Ok(1));
    assert_eq!(cluster.state().produced, "a");
}
