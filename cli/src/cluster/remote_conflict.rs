//! `caudal cluster recover` for a tiered partition that has a leader, and whose remote storage is ahead of its log.

use caudal_client::Admin;
use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::Recovery;
use serde::Serialize;

use super::recover::{Args, RangeDocument, show_ranges};
use super::topic_partition::{TopicPartition, numbers};
use crate::confirm::confirm;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::table::Table;

#[derive(Serialize)]
struct Document<'a> {
    topic: &'a str,
    partition: i32,
    dry_run: bool,
    /// The local records that remote storage replaces.
    discarded: Vec<RangeDocument>,
    resume_at: i64,
    to: &'a [i32],
}

pub(super) async fn run(
    context: &Context,
    admin: &Admin,
    TopicPartition { topic, partition }: &TopicPartition,
    args: &Args,
    mut plan: Recovery,
) -> Result<(), Failure> {
    if let Some((first, _)) = discarded(&plan).filter(|_| args.dry_run || !args.yes) {
        context.note(&format!(
            "stop the producers and copy these records first: caudal consume {topic} -p {partition} -o {first} -e"
        ));
    }
    let mut imported = Ok(());
    if !args.dry_run {
        if !args.yes {
            facts(&plan).iter().for_each(|(name, text)| context.note(&format!("{name}: {text}")));
        }
        confirm(&format!("recover {topic}:{partition} and accept the data loss"), args.yes)?;
        // The adopted records may use schemas that were registered after the data directory was copied.
        imported = crate::remote::schemas::import_own(&context.connect().await?, topic).await;
        plan = admin.adopt_remote_partition(topic, *partition, RunMode::Apply).await?;
    }
    print(context, (topic, *partition), args, &plan)?;
    imported.map_err(|failure| {
        let why = "the partition is recovered, but its records may be decoded with the wrong schemas";
        Failure::new(Code::Partly, format!("{why}: cannot import those in remote storage: {failure}"))
    })
}

fn print(
    context: &Context,
    (topic, partition): (&str, i32),
    args: &Args,
    plan: &Recovery,
) -> Result<(), Failure> {
    if context.json {
        return context.print_json(&Document {
            topic,
            partition,
            dry_run: args.dry_run,
            discarded: Vec::from_iter(discarded(plan).map(RangeDocument::from)),
            resume_at: plan.resume_at,
            to: &plan.to,
        });
    }
    let mut table = Table::facts();
    facts(plan).into_iter().for_each(|(name, text)| table.row([name.to_owned(), text]));
    context.print_table(&table)?;
    if !args.dry_run {
        context
            .note("recovered; the partition reopens when it has adopted the objects, and uploads continue");
    }
    Ok(())
}

fn discarded(plan: &Recovery) -> Option<(i64, i64)> {
    (plan.known_end > plan.lost_from).then_some((plan.lost_from, plan.known_end - 1))
}

fn facts(plan: &Recovery) -> [(&'static str, String); 4] {
    let lost = discarded(plan).map_or("no known records".to_owned(), |range| {
        format!(
            "the local records at {}, unless they match or continue remote storage",
            show_ranges(&[range])
        )
    });
    [
        ("cause", format!("remote storage has later objects than node {} knows", plan.node_id)),
        ("kept", "all records in remote storage".to_owned()),
        ("lost", format!("{lost}, and those that are written until the recovery")),
        (
            "resumes",
            format!("at offset {} or later, with replicas on nodes {}", plan.resume_at, numbers(&plan.to)),
        ),
    ]
}
