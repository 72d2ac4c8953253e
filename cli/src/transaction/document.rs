//! Transactions as JSON and as tables.

use caudal_client::administration::transactions::{TransactionDescription, TransactionState};
use serde::Serialize;

use crate::table::Table;
use crate::values::{show_duration, show_time};

#[derive(Serialize)]
pub(super) struct Summary {
    id: String,
    state: &'static str,
    producer_id: i64,
    producer_epoch: i32,
    timeout_ms: i64,
    started_ms: Option<i64>,
    coordinator: i32,
}

#[derive(Serialize)]
pub(super) struct Described {
    #[serde(flatten)]
    summary: Summary,
    partitions: Vec<Partition>,
}

#[derive(Serialize)]
struct Partition {
    topic: String,
    partition: i32,
}

const COLUMNS: [&str; 7] = ["id", "state", "started", "timeout", "producer", "epoch", "coordinator"];

impl Summary {
    pub(super) fn new(described: &TransactionDescription) -> Summary {
        let state = match described.state {
            TransactionState::Empty => "empty",
            TransactionState::Ongoing => "ongoing",
            TransactionState::PrepareCommit => "prepare_commit",
            TransactionState::PrepareAbort => "prepare_abort",
            TransactionState::CompleteCommit => "complete_commit",
            TransactionState::CompleteAbort => "complete_abort",
            _ => "unknown",
        };
        Summary {
            id: described.id.clone(),
            state,
            producer_id: described.producer_id,
            producer_epoch: described.producer_epoch,
            timeout_ms: i64::try_from(described.timeout.as_millis()).unwrap_or(i64::MAX),
            started_ms: described.started_ms,
            coordinator: described.coordinator,
        }
    }

    fn cells(&self) -> [String; 7] {
        [
            self.id.clone(),
            self.state.to_owned(),
            self.started_ms.map_or("-".to_owned(), show_time),
            show_duration(self.timeout_ms),
            self.producer_id.to_string(),
            self.producer_epoch.to_string(),
            self.coordinator.to_string(),
        ]
    }
}

impl Described {
    pub(super) fn new(described: TransactionDescription) -> Described {
        let partitions = described.partitions.iter().flat_map(|one| {
            one.partitions.iter().map(|&partition| Partition { topic: one.topic.clone(), partition })
        });
        Described { summary: Summary::new(&described), partitions: partitions.collect() }
    }

    pub(super) fn table(&self) -> Table {
        let mut table = Table::facts();
        for (name, cell) in COLUMNS.into_iter().zip(self.summary.cells()) {
            table.row([name.to_owned(), cell]);
        }
        let names: Vec<String> =
            self.partitions.iter().map(|one| format!("{}:{}", one.topic, one.partition)).collect();
        table.row(["partitions".to_owned(), if names.is_empty() { "-".to_owned() } else { names.join(" ") }]);
        table
    }
}

pub(super) fn table(transactions: &[Summary]) -> Table {
    let mut table = Table::new(&COLUMNS).right(&[3, 4, 5, 6]);
    transactions.iter().for_each(|one| table.row(one.cells()));
    table
}
