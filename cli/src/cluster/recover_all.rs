//! `caudal cluster recover --all`.

use std::collections::BTreeSet;

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::{Recovery, ReplicaCondition};
use caudal_client::administration::topics::PartitionScope;
use caudal_client::{Admin, Error, Reason};
use serde::Serialize;

use super::recover::{Args, Document, document, facts_of};
use super::recovery_wait::{self, Epochs};
use super::topic_partition::TopicPartition;
use crate::concurrency::concurrently;
use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::table::Table;

const CONTROL_TOPIC: &str = "__control";

/// The controller moves replicas off removed brokers meanwhile, which invalidates a recovery that it has just planned.
const ATTEMPTS: usize = 3;

#[derive(Serialize)]
struct AllDocument {
    dry_run: bool,
    partitions: Vec<Document>,
}

type Planned = Vec<(TopicPartition, Recovery)>;

pub(super) async fn run(context: &Context, admin: &Admin, args: &Args) -> Result<(), Failure> {
    let planned = plan(admin, &args.lost).await?;
    crate::remote::note_tiered(
        context,
        admin,
        planned.iter().map(|(place, _)| place.topic.as_str()).collect(),
    )
    .await;
    if planned.is_empty() {
        context.note("no partition needs recovery");
    }
    if args.dry_run || planned.is_empty() {
        return show(context, planned, args.dry_run);
    }
    if !args.yes {
        table(&planned).render().lines().for_each(|line| context.note(line));
    }
    let count = counted(planned.len() as u64, "partition");
    confirm(&format!("recover {count} and accept the data loss"), args.yes)?;

    let before = Epochs::read(admin).await?;
    let mut recovered = Vec::new();
    for (place, plan) in planned {
        match recovery_wait::repeat(context, || recover(admin, &place)).await {
            Ok(mut recovery) => {
                recovery.damaged = plan.damaged;
                recovered.push((place, recovery));
            }
            Err(error) if error.reason() == Some(Reason::MajorityIntact) => {}
            Err(error) if recovered.is_empty() => return Err(error.into()),
            Err(error) => {
                show(context, recovered, false)?;
                let message = format!("{error}; run the command again to recover the remaining partitions");
                return Err(Failure::new(Code::Partly, message));
            }
        }
    }
    show(context, recovered.clone(), false)?;
    recovery_wait::finish(context, admin, &before, &recovered).await
}

/// Recovery deletes the replicas of an unreachable broker when it returns, so each one must have been declared lost.
async fn plan(admin: &Admin, lost: &[i32]) -> Result<Planned, Failure> {
    let nodes = admin.describe_cluster().await?.nodes;
    let is_lost =
        |id: i32| lost.contains(&id) || nodes.iter().all(|node| node.node_id != id || node.removing);
    let mut planned = Vec::new();
    // The list shows the last known leader, even if it is gone, so the controller is asked about every partition.
    let mut states = admin.partition_states(PartitionScope::All).await?;

    // A broker that has been removed may still be listed with its replicas.
    let holders = states.iter().flat_map(|state| &state.replicas).map(|replica| replica.node_id);
    let known: BTreeSet<i32> = nodes.iter().map(|node| node.node_id).chain(holders).collect();
    if let Some(node) = lost.iter().find(|node| !known.contains(node)) {
        return Err(Failure::refused(format!(
            "node {node} in --lost does not exist: see `caudal cluster nodes`"
        )));
    }

    states.retain(|state| {
        // A single broker's list is exact, and its controller hears nothing from healthy partitions.
        let is_healthy = state.leader_node.is_some() && state.closed.is_empty();
        state.topic != CONTROL_TOPIC && !(nodes.len() == 1 && state.replicas.len() == 1 && is_healthy)
    });
    let previews =
        states.iter().map(|it| admin.recover_partition(&it.topic, it.partition, RunMode::ValidateOnly));
    let previews = concurrently(previews).await;

    for (state, preview) in states.into_iter().zip(previews) {
        let recovery = match preview {
            Err(error) if error.reason() == Some(Reason::MajorityIntact) => continue,
            recovery => recovery?,
        };
        let replicas = recovery.replicas.iter();
        let mut silent = replicas
            .filter(|replica| replica.condition == ReplicaCondition::Silent)
            .map(|replica| replica.node_id);
        if let Some(node) = silent.find(|node| !is_lost(*node)) {
            return Err(Failure::refused(format!(
                "node {node} is down and has a replica of {}:{}: start it, or list it in --lost if it will not return",
                state.topic, state.partition
            )));
        }
        planned.push((TopicPartition { topic: state.topic, partition: state.partition }, recovery));
    }
    Ok(planned)
}

async fn recover(
    admin: &Admin,
    TopicPartition { topic, partition }: &TopicPartition,
) -> Result<Recovery, Error> {
    for _ in 1..ATTEMPTS {
        match admin.recover_partition(topic, *partition, RunMode::Apply).await {
            Err(error) if error.reason() == Some(Reason::InvalidArgument) => {}
            result => return result,
        }
    }
    admin.recover_partition(topic, *partition, RunMode::Apply).await
}

fn show(context: &Context, planned: Planned, dry_run: bool) -> Result<(), Failure> {
    if context.json {
        let partitions =
            planned.into_iter().map(|(place, recovery)| document(place, dry_run, recovery)).collect();
        return context.print_json(&AllDocument { dry_run, partitions });
    }
    context.print_table(&table(&planned))
}

fn table(planned: &Planned) -> Table {
    let mut table = Table::facts();
    for (place, recovery) in planned {
        for (name, text) in facts_of(place, recovery) {
            table.row([format!("{}:{}", place.topic, place.partition), name.to_owned(), text]);
        }
    }
    table
}
