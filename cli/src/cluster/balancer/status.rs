//! `caudal cluster balancer status`.

use std::time::Duration;

use caudal_client::administration::cluster::{BalancerMove, BalancerStatus};
use serde::Serialize;

use crate::cluster::optional;
use crate::cluster::topic_partition::numbers;
use crate::context::{Context, print};
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{show_duration, show_size};

#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    settings: Settings,
    state: &'static str,
    pinned_partitions: u64,
    queued_moves: u64,
    remaining_bytes: u64,
    remaining_ms: Option<i64>,
    moves: Vec<Move>,
    waits: Vec<Wait>,
    nodes: Vec<Node>,
}

#[derive(Serialize)]
pub(super) struct Settings {
    mode: &'static str,
    paused: bool,
    dead_after_ms: i64,
    bytes_per_second: u64,
}

#[derive(Serialize)]
struct Move {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    reason: &'static str,
    #[serde(flatten)]
    progress: Progress,
}

/// How much a move has copied.
#[derive(Serialize)]
pub(in crate::cluster) struct Progress {
    bytes: u64,
    copied_bytes: u64,
    blocked: Option<String>,
}

#[derive(Serialize)]
struct Wait {
    kind: String,
    text: String,
    needs_operator: bool,
    partitions: u64,
    remaining_ms: Option<i64>,
}

#[derive(Serialize)]
struct Node {
    node_id: i32,
    down_ms: Option<i64>,
    disk_bytes: Option<u64>,
    disk_used_bytes: Option<u64>,
}

pub(super) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl Settings {
    pub(super) fn of(status: &BalancerStatus) -> Settings {
        Settings {
            mode: status.mode.name(),
            paused: status.paused,
            dead_after_ms: millis(status.dead_after),
            bytes_per_second: status.bytes_per_second,
        }
    }

    pub(super) fn table(&self) -> Table {
        let mut table = Table::facts();
        table
            .row(["mode".to_owned(), format!("{}{}", self.mode, if self.paused { " (paused)" } else { "" })]);
        table.row(["dead-after".to_owned(), show_duration(self.dead_after_ms)]);
        table.row(["rate".to_owned(), format!("{}/s to each broker", show_size(self.bytes_per_second))]);
        table
    }
}

impl From<BalancerMove> for Progress {
    fn from(BalancerMove { bytes, copied_bytes, blocked, .. }: BalancerMove) -> Progress {
        Progress { bytes, copied_bytes, blocked }
    }
}

impl Progress {
    pub(in crate::cluster) fn text(&self) -> String {
        match &self.blocked {
            Some(why) => format!("blocked: {why}"),
            None if self.bytes == 0 => "-".to_owned(),
            None => format!("{} of {}", show_size(self.copied_bytes), show_size(self.bytes)),
        }
    }
}

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let status = admin.balancer_status().await;
    let about = "cannot get the status from the controller (see `caudal cluster health`)";
    let mut document = document(status.map_err(|error| Failure::from(error).about(about))?);
    if document.remaining_bytes > 0 {
        document.remaining_ms = optional(context, admin.move_time_remaining()).await.flatten().map(millis);
    }
    if context.json {
        return context.print_json(&document);
    }
    let Document { settings, state, pinned_partitions, queued_moves, remaining_bytes, moves, waits, .. } =
        document;
    let mut facts = settings.table();
    facts.row(["pinned".to_owned(), counted(pinned_partitions, "partition")]);
    facts.row(["state".to_owned(), state.to_owned()]);
    facts.row(["moves".to_owned(), format!("{} running, {queued_moves} queued", moves.len())]);
    if remaining_bytes > 0 {
        let time =
            document.remaining_ms.map(|ms| format!(", about {}", show_duration(ms))).unwrap_or_default();
        facts.row(["remaining".to_owned(), format!("{}{time}", show_size(remaining_bytes))]);
    }
    context.print_table(&facts)?;
    if !moves.is_empty() {
        let mut table = Table::new(&["topic", "partition", "from", "to", "reason", "progress"]).right(&[1]);
        for Move { topic, partition, from, to, reason, progress } in moves {
            table.row([
                topic,
                partition.to_string(),
                numbers(&from),
                numbers(&to),
                reason.to_owned(),
                progress.text(),
            ]);
        }
        print(b"\n")?;
        context.print_table(&table)?;
    }
    if !waits.is_empty() {
        let mut table = Table::new(&["waiting", "details"]);
        waits.into_iter().for_each(|wait| table.row([wait.kind, wait.text]));
        print(b"\n")?;
        context.print_table(&table)?;
    }
    Ok(())
}

fn document(status: BalancerStatus) -> Document {
    let settings = Settings::of(&status);
    let moves = status.moves.into_iter().map(|it| Move {
        progress: it.clone().into(),
        topic: it.topic,
        partition: it.partition,
        from: it.from,
        to: it.to,
        reason: it.reason.name(),
    });
    let waits = status.waits.into_iter().map(|it| Wait {
        kind: it.kind,
        text: it.text,
        needs_operator: it.needs_operator,
        partitions: it.partitions,
        remaining_ms: it.remaining.map(millis),
    });
    let nodes = status.nodes.into_iter().map(|it| Node {
        node_id: it.node_id,
        down_ms: it.down_for.map(millis),
        disk_bytes: it.disk_bytes,
        disk_used_bytes: it.disk_used_bytes,
    });
    Document {
        settings,
        state: status.state.name(),
        pinned_partitions: status.pinned_partitions,
        queued_moves: status.queued_moves,
        remaining_bytes: status.remaining_bytes,
        remaining_ms: None,
        moves: moves.collect(),
        waits: waits.collect(),
        nodes: nodes.collect(),
    }
}
