//! Retries or discards one dead letter of a queue, or all of them.

use caudal_broker_api::topics::topic_id_bytes;
use caudal_broker_api_queues::{DeadLetterTopic, RedriveRequest};
use caudal_proto::redrive::{Counts, Letters};
use caudal_proto::v1;
use caudal_proto::v1::list_offsets_item::At;
use maud::{Markup, html};
use tokio::time::timeout;

use super::queue::change;
use super::{Change, Command, Effect};
use crate::call::Call;
use crate::limits::{READ_PATIENCE, REDRIVE_MS, SCAN_MS};
use crate::pages::dead_letters;
use crate::reply::{Failure, Outcome};
use crate::scan::Cursor;
use crate::url::Url;
use crate::view::layout::Page;
use crate::view::text::{plural, visible};
use crate::view::widgets::{Tone, message, notice};

pub(crate) async fn retry(call: &Call) -> Outcome {
    handle(call, false).await
}

/// It has its own address, because a broker of an older release would ignore a parameter, and retry the letters.
pub(crate) async fn discard(call: &Call) -> Outcome {
    handle(call, true).await
}

async fn handle(call: &Call, discards: bool) -> Outcome {
    let name = call.parameters.text("id");
    let without = || Failure::invalid(format!("queue {name} has no dead letter topic"));
    let target = call.queues().dead_letter_topic(name).await?.ok_or_else(without)?;
    let selection = select(call, &target).await?;
    let mut change = match discards {
        true => change(call, "Discard", "/discard", None),
        false => change(call, "Retry", "/redrive", None),
    };
    change.parents.push(("Dead letters".to_owned(), list_url(call)));
    let run = |validate_only| run(call, &target, &selection, discards, validate_only);
    let is_one =
        matches!(selection.letters, Letters::One { .. }) && call.parameters.get("topic_id").is_some();
    if is_one && call.is_post && call.parameters.text("step") == "apply" {
        return Ok(above_list(&change, run(false).await).await.into());
    }
    change.respond(run).await
}

/// The page of the list from which the user came.
fn list_url(call: &Call) -> Url {
    call.options.queue_url(call.parameters.text("id"), "/dead-letters").keeping(&call.parameters, &["cursor"])
}

/// Shows the result for one letter above the remaining ones, so that the user can go on to the next.
async fn above_list(change: &Change<'_>, result: Result<Effect, Failure>) -> Page {
    // The result must be shown even if the list cannot be read.
    let list = timeout(READ_PATIENCE, dead_letters::list(change.call)).await.ok().and_then(Result::ok);
    let back =
        html! { div.buttons data-done { a.button href=(list_url(change.call)) { "Back to dead letters" } } };
    let page = match list {
        Some(list) => Page { body: html! { (list.body) div hidden { (back) } }, ..list },
        None => change.page(None, back),
    };
    let body = html! {
        @match &result {
            Ok(effect) => {
                (notice(effect.tone, visible(&effect.did)))
                (effect.details)
            }
            Err(failure) => (message(Tone::Bad, &failure.message)),
        }
        (page.body)
    };
    Page { status: result.err().map_or(page.status, |failure| failure.status), body, ..page }
}

/// The letters of a request, and the parameter that keeps them the same if the request is repeated.
struct Selection {
    letters: Letters,
    pin: (&'static str, String),
}

async fn select(call: &Call, target: &DeadLetterTopic) -> Result<Selection, Failure> {
    let topic_id = topic_id_bytes(target.topic.id);
    if call.parameters.get("offset").is_some() {
        if call.parameters.get("topic_id").is_some_and(|submitted| submitted != hex::encode(&topic_id)) {
            return Err(Failure::recreated(&target.topic.name));
        }
        let partition = i32::from(call.parameters.required::<u16>("partition", "partition")?);
        let offset = call.parameters.required("offset", "offset")?;
        return Ok(Selection {
            letters: Letters::One { partition, offset },
            pin: ("topic_id", hex::encode(&topic_id)),
        });
    }
    // Without the ends, a form that is submitted again would also retry the letters that have failed again.
    let until = match Cursor::parse(call.parameters.text("until"))? {
        Some(until) if until.topic_id != topic_id => return Err(Failure::recreated(&target.topic.name)),
        Some(until) => until,
        None => present_ends(call, target).await?,
    };
    let partitions = 0..target.topic.partition_count();
    let ends = partitions.zip(&until.offsets).map(|(partition, end)| (partition, end.unwrap_or(0))).collect();
    Ok(Selection { letters: Letters::Before(ends), pin: ("until", until.to_string()) })
}

async fn present_ends(call: &Call, target: &DeadLetterTopic) -> Result<Cursor, Failure> {
    let topic_id = topic_id_bytes(target.topic.id);
    let mut items = Vec::new();
    for partition in 0..target.topic.partition_count() {
        items.push(v1::ListOffsetsItem {
            topic: Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id.clone())) }),
            partition: Some(partition),
            at: Some(At::Anchor(v1::OffsetAnchor::End.into())),
        });
    }
    let mut offsets = Vec::new();
    for log in call.context.relay_list_offsets(v1::ListOffsetsRequest { items }, READ_PATIENCE).await?.results
    {
        Failure::check(log.error)?;
        offsets.push(Some(log.last_stable_offset.unwrap_or(log.high_watermark)));
    }
    Ok(Cursor { topic_id, offsets })
}

async fn run(
    call: &Call,
    target: &DeadLetterTopic,
    selection: &Selection,
    discards: bool,
    validate_only: bool,
) -> Result<Effect, Failure> {
    let name = &target.queue.name;
    let with_unverified = !discards && call.parameters.get("unverified").is_some();
    let request = RedriveRequest {
        queue: name.clone(),
        topic_id: topic_id_bytes(target.topic.id),
        letters: selection.letters.clone(),
        discards,
        with_unverified,
        validate_only,
        time_limit_ms: if validate_only { SCAN_MS } else { REDRIVE_MS },
    };
    let turn = call.turns.take_for_search().await?;
    let counts = call.queues().redrive_queue(request).await?;
    drop(turn);

    let url = |page| call.options.queue_url(name, page);
    let same_letters = url(if discards { "/discard" } else { "/redrive" })
        .keeping(&call.parameters, &["partition", "offset"]);
    let same_letters = same_letters.with(selection.pin.0, &selection.pin.1);
    let discards_all = discards && matches!(selection.letters, Letters::Before(_));
    let mut next = vec![("Back to dead letters", url("/dead-letters")), ("Open queue", url(""))];
    if counts.is_incomplete {
        next.insert(0, ("Continue", same_letters.clone().keeping(&call.parameters, &["unverified"])));
    }
    let (estimate, did) = match discards {
        true => discard_sentences(name, &counts),
        false => sentences(name, &counts),
    };
    let letter = match selection.letters {
        Letters::One { partition, offset } if validate_only => {
            dead_letters::letter(call, target, partition, offset).await?
        }
        _ => html! {},
    };

    // The pin selects the letters. Their number can only fall, and a count that stops at its time limit varies.
    Ok(Effect {
        estimate,
        details: html! { (letter) (warnings(&counts, with_unverified, same_letters)) },
        confirm: discards_all.then(|| name.clone()),
        pinned: vec![selection.pin.clone()],
        next,
        tone: tone(&counts),
        ..Effect::new(String::new(), did, command(&selection.letters, discards, with_unverified).on(name))
    })
}

fn command(letters: &Letters, discards: bool, with_unverified: bool) -> Command {
    let command = Command::new(if discards { "queue discard" } else { "queue redrive" });
    let command = match letters {
        Letters::One { partition, offset } => command.option("--letter", format!("{partition}@{offset}")),
        Letters::Before(_) if discards => command.flag("--all"),
        _ => command,
    };
    if with_unverified { command.flag("--unverified") } else { command }
}

fn tone(counts: &Counts) -> Tone {
    if counts.is_incomplete || counts.invalid + counts.unverified > 0 {
        Tone::Bad
    } else if counts.records == 0 {
        Tone::Neutral
    } else {
        Tone::Good
    }
}

/// The sentences for the preview and for the result.
fn sentences(queue: &str, counts: &Counts) -> (String, String) {
    if *counts == Counts::default() {
        let why = "the selected dead letters have already been retried or discarded, or there are none";
        return (format!("This does nothing, because {why}."), format!("Nothing was done, because {why}."));
    }
    let letters = format!("{} of queue {queue}", plural(counts.records, "dead letter"));
    let effect = "Each is copied to a topic that only this queue reads. Kafka share consumers must subscribe to it: its name ends with .redriven.";
    match counts.is_incomplete {
        true => (
            format!("This retries at least {letters}. {effect}"),
            format!("Retried {letters}, and stopped at the time limit. Continue, or run the command."),
        ),
        false => (format!("This retries {letters}. {effect}"), format!("Retried {letters}.")),
    }
}

fn discard_sentences(queue: &str, counts: &Counts) -> (String, String) {
    if *counts == Counts::default() {
        return sentences(queue, counts);
    }
    let letters = format!("{} of queue {queue}", plural(counts.records, "dead letter"));
    let effect = "A discarded letter cannot be retried. Its record stays in the dead letter topic.";
    match counts.is_incomplete {
        true => (
            format!("This discards at least {letters}. {effect}"),
            format!("Discarded {letters}, and stopped at the time limit. Continue, or run the command."),
        ),
        false => (format!("This discards {letters}. {effect}"), format!("Discarded {letters}.")),
    }
}

fn warnings(counts: &Counts, with_unverified: bool, same_letters: Url) -> Markup {
    html! {
        @if counts.invalid > 0 {
            (notice(Tone::Warning, html! {
                "Skipped: " (plural(counts.invalid, "dead letter")) " with invalid headers."
            }))
        }
        @if counts.unverified > 0 {
            (notice(Tone::Warning, html! {
                "Skipped: " (plural(counts.unverified, "dead letter")) " without a matching record in the source topic. "
                "Either the original was deleted, or a client has forged the letter. "
                a href=(same_letters.with("unverified", 1)) { "Include unverified letters" }
            }))
        }
        @if with_unverified {
            (notice(Tone::Warning, html! {
                "Unverified letters are included. Any client that may write to the dead letter topic can forge these."
            }))
        }
    }
}
