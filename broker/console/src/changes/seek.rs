//! Resets the committed offsets of a group.

use std::collections::BTreeSet;

use caudal_broker_api::access::Operation;
use caudal_broker_api::errors::shown;
use caudal_display::time::show_time;
use caudal_proto::checksum;
use caudal_proto::v1;
use caudal_proto::v1::seek_group_request::To;
use maud::{Markup, html};

use super::{Change, Command, Effect, Offsets, TIME_HINT, partition_table};
use crate::call::Call;
use crate::reply::{Failure, Outcome};
use crate::view::table::{numeric, text};
use crate::view::text::{count, known, plural};
use crate::view::widgets::{Tone, notice};

const POSITIONS: [(&str, &str); 6] = [
    ("start", "The oldest record"),
    ("end", "The end"),
    ("time", "A time"),
    ("offset", "An offset"),
    ("shift", "Forwards or backwards"),
    ("group", "The offsets of another group"),
];

pub(crate) async fn handle(call: &Call) -> Outcome {
    let (context, id) = (call.groups(Operation::Read), call.parameters.text("id"));
    context.on_group(id)?;
    let group = call
        .groups(Operation::Describe)
        .describe_group(v1::DescribeGroupRequest { group_id: id.to_owned() })
        .await?;
    let topics: BTreeSet<&str> = group.partitions.iter().map(|lag| &*lag.topic).collect();
    let topics: Vec<_> = [("", "All that the group reads")]
        .into_iter()
        .chain(topics.into_iter().map(|topic| (topic, topic)))
        .collect();
    let field = |name, label| call.parameters.field(name, label);
    let fields = html! {
        @if !group.members.is_empty() && !call.is_post {
            (notice(Tone::Warning, html! { "The group has " (plural(group.members.len(), "member")) ". Stop its consumers first." }))
        }
        (field("to", "New position").select(&POSITIONS))
        (field("time", "Time").only_if("time").placeholder("-1h").hint(TIME_HINT).input())
        (field("offset", "Offset").only_if("offset").hint("The next record that the group reads.").input())
        (field("shift", "Number of records").only_if("shift").placeholder("-100").hint("A negative number moves backwards.").input())
        (field("group", "Other group").only_if("group").input())
        div.row {
            (field("topic", "Topic").select(&topics))
            (field("partition", "Partition").placeholder("All").input())
        }
    };
    let change = Change::of_group(call, "Reset offsets", "/seek", Some(fields));
    change.respond(|validate_only| run(call, validate_only)).await
}

/// The new position, and the command with the option for it.
fn position(call: &Call) -> Result<(To, Command), Failure> {
    let (parameters, command) = (&call.parameters, Command::new("group seek"));
    Ok(match parameters.text("to") {
        "start" => (To::Anchor(v1::SeekAnchor::Start.into()), command.option("--to", "start")),
        "end" => (To::Anchor(v1::SeekAnchor::End.into()), command.option("--to", "end")),
        "time" => {
            let ms = parameters.time("time", call.now_ms())?;
            (To::TimestampMs(ms), command.option("--to", format_args!("@{}", show_time(ms))))
        }
        "offset" => {
            let offset = parameters.required("offset", "offset")?;
            (To::Offset(offset), command.option("--to", offset))
        }
        "shift" => {
            let text = parameters.text("shift").trim();
            let invalid = |_| {
                Failure::invalid(format!("{:?} is not a number of records: enter 100 or -100", shown(text)))
            };
            let records: i64 = text.parse().map_err(invalid)?;
            (To::Shift(records), command.option("--to", format_args!("{records:+}")))
        }
        "group" => (
            To::Group(parameters.text("group").to_owned()),
            command.option("--to-group", parameters.text("group")),
        ),
        _ => return Err(Failure::invalid("the new position is required")),
    })
}

async fn run(call: &Call, validate_only: bool) -> Result<Effect, Failure> {
    let id = call.parameters.text("id");
    let (to, command) = position(call)?;
    let (scope, topics) = scope(call, &to).await?;
    let mut partitions = seek(call, to.clone(), topics, true).await?;

    // The basis includes the committed offsets, so a shift that is submitted twice is applied once.
    let committed: Vec<u8> = partitions.iter().flat_map(|it| it.before.unwrap_or(-1).to_be_bytes()).collect();
    let offsets = as_previewed(call, &mut partitions, checksum::crc32c(&committed));
    let mut pinned = vec![offsets.pin()];
    if let To::TimestampMs(ms) = to {
        pinned.push(("time", show_time(ms)));
    }

    if !validate_only {
        offsets.check(&call.parameters)?;
        partitions = seek(call, To::Plan(v1::SeekGroupResponse { partitions }), Vec::new(), false).await?;
    }

    let what = format!("the offsets of group {id} in {}", plural(partitions.len(), "partition"));
    let moved = || partitions.iter().filter_map(|one| Some(one.after - one.before?));
    let again = -moved().filter(|by| *by < 0).sum::<i64>();
    let skipped = moved().filter(|by| *by > 0).sum::<i64>();
    let uncommitted = partitions.len() - moved().count();
    let mut will = format!("This resets {what}.");
    will.extend((again > 0).then(|| format!(" The group reads {} again.", plural(again, "record"))));
    will.extend((skipped > 0).then(|| format!(" The group skips {}.", plural(skipped, "record"))));
    will.extend((uncommitted > 0).then(|| {
        format!(
            " In {} without a committed offset, it starts at the new one.",
            plural(uncommitted, "partition")
        )
    }));

    let columns = [text("Partition"), numeric("Committed offset"), numeric("New offset"), numeric("Change")];
    Ok(Effect {
        details: partition_table(columns, partitions.iter().map(row)),
        confirm: Some(id.to_owned()),
        pinned,
        next: vec![("Back to the group", call.options.group_url(id, ""))],
        ..Effect::new(
            will,
            format!("Reset {what}."),
            command.option_if("--topic", scope).flag("--execute").on(id),
        )
    })
}

/// The partitions to reset, as the command and as the request name them.
async fn scope(call: &Call, to: &To) -> Result<(Option<String>, Vec<v1::TopicPartitions>), Failure> {
    let named = |topic: &str, partitions| v1::TopicPartitions {
        topic: topic.to_owned(),
        partitions,
        ..Default::default()
    };

    match (call.parameters.text("topic"), call.parameters.number::<i32>("partition", "partition")?) {
        // These positions exist only where an offset is committed.
        ("", None) if matches!(to, To::Shift(_) | To::Group(_)) => Ok((None, Vec::new())),
        // The broker's default omits partitions without a committed offset, whose older records the group would then read.
        ("", None) => {
            let committed = seek(call, to.clone(), Vec::new(), true).await?;
            let topics: BTreeSet<&str> = committed.iter().map(|one| one.topic.as_str()).collect();
            Ok((None, topics.into_iter().map(|topic| named(topic, Vec::new())).collect()))
        }
        ("", Some(_)) => Err(Failure::invalid("choose the topic to which the partition belongs")),
        (topic, None) => Ok((Some(topic.to_owned()), vec![named(topic, Vec::new())])),
        (topic, Some(number)) => Ok((Some(format!("{topic}:{number}")), vec![named(topic, vec![number])])),
    }
}

async fn seek(
    call: &Call,
    to: To,
    topics: Vec<v1::TopicPartitions>,
    validate_only: bool,
) -> Result<Vec<v1::SoughtPartition>, Failure> {
    let group_id = call.parameters.text("id").to_owned();
    let request = v1::SeekGroupRequest { group_id, to: Some(to), topics, validate_only };
    Ok(call.groups(Operation::Read).seek_group(request).await?.partitions)
}

/// Limits the new offsets to those of the submitted preview, unless the partitions or the checksum `state` have changed.
pub(super) fn as_previewed(call: &Call, partitions: &mut [v1::SoughtPartition], state: u32) -> Offsets {
    let basis = partitions.iter().fold(state, |sum, one| {
        checksum::crc32c_append(sum, &[&one.topic_id[..], &one.partition.to_be_bytes()].concat())
    });
    let offsets =
        Offsets::new(&call.parameters, basis, partitions.iter().map(|one| Some(one.after)).collect());

    for (one, offset) in partitions.iter_mut().zip(&offsets.each) {
        one.after = offset.unwrap_or(one.after);
    }
    offsets
}

pub(super) fn row(one: &v1::SoughtPartition) -> [Markup; 4] {
    let change = one.before.map(|before| one.after - before);
    [
        html! { span.name { (one.topic) ":" (one.partition) } },
        known(one.before.map(count)),
        html! { (count(one.after)) },
        known(change.map(|change| format!("{}{}", if change > 0 { "+" } else { "" }, count(change)))),
    ]
}
