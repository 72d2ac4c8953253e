//! Queues in the output of several subcommands.

use std::collections::BTreeMap;

use caudal_client::administration::queues::{
    Queue, QueueCounts, QueueDescription, QueueFinding, QueueForwarding,
};
use caudal_display::total::Total;
use caudal_proto::timer::user_filter;
use serde::Serialize;

use crate::values::show_duration;

#[derive(Serialize)]
pub(super) struct Definition {
    name: String,
    kind: &'static str,
    topics: Vec<String>,
    deleted_topics: Vec<String>,
    /// The effective values.
    pub(super) settings: BTreeMap<String, String>,
}

impl Definition {
    pub(super) fn new(queue: &Queue) -> Self {
        let topics = |deleted| {
            queue
                .topics
                .iter()
                .filter(|topic| topic.deleted == deleted)
                .map(|topic| topic.topic.clone())
                .collect()
        };
        let mut settings: BTreeMap<_, _> =
            queue.defaults.clone().into_iter().chain(queue.settings.clone()).collect();
        if let Some(filter) = settings.get_mut("filter").filter(|_| queue.has_delays()) {
            *filter = user_filter(filter).to_owned();
        }
        Definition {
            name: queue.name.clone(),
            kind: if queue.share_group { "share" } else { "queue" },
            topics: topics(false),
            deleted_topics: topics(true),
            settings,
        }
    }

    /// The topics as one cell of a table.
    pub(super) fn topics(&self) -> String {
        let deleted = self.deleted_topics.iter().map(|topic| format!("{topic}(deleted)"));
        or_dash(self.topics.iter().cloned().chain(deleted).collect::<Vec<_>>().join(","))
    }
}

#[derive(Serialize)]
pub(super) struct Summary {
    #[serde(flatten)]
    pub(super) definition: Definition,
    coordinator: i32,
    lag: Option<i64>,
    ready: i64,
    ready_max: Option<i64>,
    leased: u64,
    delayed: u64,
    dead: u64,
    parked_keys: u64,
    dead_letters: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) forwarding: Option<Forwarding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    delays: Option<Forwarding>,
}

impl Summary {
    pub(super) const COLUMNS: [&str; 10] = [
        "queue",
        "kind",
        "topics",
        "lag",
        "ready",
        "leased",
        "retrying",
        "dead",
        "coordinator",
        "dead-letters",
    ];

    pub(super) fn new(description: &QueueDescription) -> Self {
        let QueueCounts { leased, delayed, dead, parked_keys, .. } = description.counts;
        let QueueDescription { coordinator, lag, ready_min, ready_max, dead_letters, .. } = *description;
        Summary {
            definition: Definition::new(&description.queue),
            coordinator,
            lag,
            ready: ready_min,
            ready_max,
            leased,
            delayed,
            dead,
            parked_keys,
            dead_letters,
            forwarding: description.forwarding.clone().map(Forwarding::new),
            delays: description.delays.clone().map(Forwarding::new),
        }
    }

    /// The further columns of a queue that has delays or forwards, with their values.
    pub(super) fn delay_cells(&self) -> Vec<(&'static str, String)> {
        let cells = |state: &Forwarding| Forwarding::COLUMNS.into_iter().zip(state.cells());
        match (&self.forwarding, &self.delays) {
            (Some(forwarding), _) => cells(forwarding).collect(),
            // Its target is among its topics.
            (None, Some(delays)) => cells(delays).skip(1).collect(),
            (None, None) => Vec::new(),
        }
    }

    pub(super) fn cells(&self) -> [String; 10] {
        let Definition { name, kind, .. } = &self.definition;
        let [leased, delayed, dead] = [self.leased, self.delayed, self.dead].map(|count| count.to_string());
        let ready = Total { min: self.ready, max: self.ready_max };

        [
            name.clone(),
            (*kind).to_owned(),
            self.definition.topics(),
            number(self.lag),
            ready.show(|count| count.to_string()),
            leased,
            delayed,
            dead,
            self.coordinator.to_string(),
            self.dead_letters.map_or("-".to_owned(), |count| count.to_string()),
        ]
    }
}

#[derive(Serialize)]
pub(super) struct Forwarding {
    target: String,
    waiting: Option<i64>,
    late_ms: Option<i64>,
    problem: Option<String>,
}

impl Forwarding {
    pub(super) const COLUMNS: [&str; 3] = ["forward-to", "waiting", "late"];

    fn new(QueueForwarding { target, waiting, late_ms, problem, .. }: QueueForwarding) -> Self {
        Forwarding { target, waiting, late_ms, problem }
    }

    fn cells(&self) -> [String; 3] {
        let late = match self.problem {
            Some(_) => "blocked".to_owned(),
            None => self.late_ms.map_or("-".to_owned(), show_duration),
        };
        [self.target.clone(), number(self.waiting), late]
    }
}

#[derive(Serialize)]
pub(super) struct Finding {
    kind: String,
    pub(super) message: String,
    is_problem: bool,
}

impl Finding {
    pub(super) fn new(QueueFinding { kind, message, is_problem, .. }: QueueFinding) -> Self {
        Finding { kind, message, is_problem }
    }
}

/// An unknown number is a question mark.
pub(super) fn number(value: Option<i64>) -> String {
    value.map_or("?".to_owned(), |value| value.to_string())
}

pub(super) fn or_dash(text: String) -> String {
    if text.is_empty() { "-".to_owned() } else { text }
}
