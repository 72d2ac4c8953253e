//! The changes without a form: deleting a topic or a group, and aborting a transaction.

use caudal_broker_api::access::{Needs, Operation};
use caudal_display::size::show_size;
use caudal_display::topic_change::UNCOUNTED;
use caudal_display::total::Total;
use caudal_proto::v1;
use maud::{Markup, html};

use super::{Change, Command, Effect, Target, losses, only};
use crate::call::Call;
use crate::pages::transactions;
use crate::reply::{Failure, Outcome};
use crate::view::layout::Section;
use crate::view::text::{bounded, count, known, plural};
use crate::view::widgets::{Tone, figures, notice};

pub(crate) async fn topic(call: &Call) -> Outcome {
    let (target, name) = (&Target::find(call, Operation::Delete)?, &call.topic);
    let run = |validate_only| async move {
        let request = v1::DeleteTopicsRequest { names: vec![name.clone()], validate_only };
        let deleted = only(target.context.delete_topics(request).await?.results)?;
        Failure::check(deleted.error)?;
        let will = format!("This permanently deletes topic {name} and all its records.");
        let mut pinned = vec![target.pin.clone()];
        let (at_stake, details) = if validate_only {
            let (records, contents) = contents(call, deleted.partitions).await?;
            let readers = losses::readers(call).await;
            pinned.push(readers.pin());
            (records, html! { (contents) (readers.table) })
        } else {
            (0, outdated_brokers(call).await)
        };
        Ok(Effect {
            at_stake,
            details,
            confirm: Some(name.clone()),
            pinned,
            next: vec![("Back to topics", call.options.url("/topics"))],
            ..Effect::new(will, format!("Deleted topic {name}."), Command::new("topic delete").on(name))
        })
    };
    Change::of_topic(call, "Delete topic", "/delete", None).respond(run).await
}

/// The number of records that are lost with a topic, and the figures that show it.
async fn contents(call: &Call, partitions: i32) -> Result<(u64, Markup), Failure> {
    let request = v1::GetStatisticsRequest { topic: call.topic.clone(), lags: true, ..Default::default() };
    let statistics = call.context.statistics(request).await?;
    let topic =
        statistics.topics.first().filter(|topic| i64::from(topic.partitions) == i64::from(partitions));
    let groups = Total::exact(statistics.lags.len()).partial_if(!statistics.missing.is_empty());
    let figures = figures(&[
        ("Records", &known(topic.map(|topic| count(topic.records)))),
        ("Size", &known(topic.map(|topic| show_size(topic.bytes)))),
        ("Partitions", &count(partitions)),
        ("Groups reading it", &bounded(groups, count)),
    ]);
    Ok((topic.map_or(UNCOUNTED, |topic| topic.records), figures))
}

pub(crate) async fn group(call: &Call) -> Outcome {
    let (context, id) =
        (&call.context.needing(Needs::Group(Operation::Delete, Operation::Read)), call.parameters.text("id"));
    let run = |validate_only| async move {
        let request = v1::DeleteGroupsRequest { group_ids: vec![id.to_owned()], validate_only };
        let deleted = only(context.delete_groups(request).await?.groups)?;
        Failure::check(deleted.error)?;
        let what = format!("group {id} and its {}", plural(deleted.offsets, "committed offset"));
        Ok(Effect {
            confirm: Some(id.to_owned()),
            next: vec![("Back to groups", call.options.url("/groups"))],
            ..Effect::new(
                format!("This permanently deletes {what}."),
                format!("Deleted {what}."),
                Command::new("group delete").on(id),
            )
        })
    };
    Change::of_group(call, "Delete group", "/delete", None).respond(run).await
}

pub(crate) async fn transaction(call: &Call) -> Outcome {
    let (context, id) = (&call.context.needing(Needs::Cluster(Operation::Alter)), call.parameters.text("id"));
    context.on_cluster()?;
    let list = &call.options.url("/transactions");
    let run = |validate_only| async move {
        let request = v1::AbortTransactionRequest { transactional_id: id.to_owned(), validate_only };
        let aborted = context.abort_at_coordinator(request).await?;
        let will = format!(
            "This aborts the open transaction of {id}. Its records are discarded, and its producer gets an error."
        );
        let command = Command::new("transaction abort").on(id);
        Ok(Effect {
            details: transactions::details(call, &aborted),
            confirm: Some(id.to_owned()),
            // The producer may have begun another transaction since the preview.
            pinned: vec![("started", aborted.started_ms.unwrap_or_default().to_string())],
            next: vec![("Back to transactions", list.clone())],
            ..Effect::new(will, format!("Aborted the transaction of {id}."), command)
        })
    };
    let change = Change {
        call,
        section: Section::Transactions,
        title: "Abort transaction",
        parents: vec![
            ("Transactions".to_owned(), list.clone()),
            (id.to_owned(), call.options.transaction_url(id, "")),
        ],
        action: call.options.transaction_url(id, "/abort"),
        fields: None,
        is_harmless: false,
    };
    change.respond(run).await
}

async fn outdated_brokers(call: &Call) -> Markup {
    let outdated = call.context.list_outdated_nodes().await.unwrap_or_default().node_ids;
    html! {
        @for node in outdated {
            (notice(Tone::Warning, html! { "Broker " (node) " has not confirmed this change, and may still serve the topic." }))
        }
    }
}
