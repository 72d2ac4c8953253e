//! Creates a queue.

use caudal_broker_api_queues::{keys, setting};
use caudal_proto::v1;
use caudal_proto::v1::queue_position::To;
use maud::html;

use super::{Change, Command, Effect};
use crate::call::Call;
use crate::reply::{Failure, Outcome};
use crate::view::layout::Section;
use crate::view::widgets::{Tone, message};

/// The settings and the fields of the request that errors begin with, and the labels that they have in the form.
const LABELS: [(&str, &str); 5] = [
    ("queue", "Name"),
    ("topics", "Topic"),
    (keys::ORDER, "Order"),
    (keys::DEAD_LETTER_TOPIC, "Dead letter topic"),
    (keys::ATTEMPTS, "Attempts"),
];

pub(crate) async fn handle(call: &Call) -> Outcome {
    let field = |name, label| call.parameters.field(name, label);
    let fields = html! {
        div.row {
            (field("name", "Name").placeholder("jobs").hint("No consumer group may have this name.").input())
            (field("topic", "Topic").placeholder("tasks").hint("The topic whose records it delivers.").input())
        }
        div.row {
            (field("from", "Start").select(&[("start", "The oldest record"), ("end", "Only new records")]))
            (field("order", "Order").hint("It cannot be changed later.").select(&[("none", "None"), ("key", "By key")]))
        }
        (field("delays", "Delayed jobs")
            .hint("With delays, any number of jobs can wait, missing topics are created, and 15 attempts span about six hours.")
            .select(&[("no", "Few or none"), ("yes", "Hold jobs in topics of their own")]))
        div.row {
            (field("dead_letter_topic", "Dead letter topic").placeholder("NAME.dead")
                .hint("An existing topic for records that are rejected or out of attempts. By default, one is created.").input())
            (field("attempts", "Attempts").placeholder("Default")
                .hint("The default is 5 if you name a dead letter topic, otherwise unlimited.").input())
        }
    };
    let change = Change {
        call,
        section: Section::Queues,
        title: "Create queue",
        parents: vec![("Queues".to_owned(), call.options.url("/queues"))],
        action: call.options.url("/create-queue"),
        fields: Some(fields),
        is_harmless: false,
    };
    change.respond(|validate_only| run(call, validate_only)).await
}

async fn run(call: &Call, validate_only: bool) -> Result<Effect, Failure> {
    let given = |name| Some(call.parameters.text(name).trim()).filter(|text| !text.is_empty());
    let name = given("name").ok_or_else(|| Failure::invalid("the name is required"))?;
    let topic = given("topic").ok_or_else(|| Failure::invalid("the topic is required"))?;
    let attempts = call.parameters.number::<u32>("attempts", "number of attempts")?.map(|it| it.to_string());
    let settings = [
        (keys::ORDER, "--order", given("order").filter(|order| *order != "none")),
        (keys::DEAD_LETTER_TOPIC, "--dead-letter-topic", given("dead_letter_topic")),
        (keys::ATTEMPTS, "--max-attempts", attempts.as_deref()),
    ];
    let from_end = given("from").filter(|from| *from == "end");
    let delays = given("delays") == Some("yes");
    let request = v1::CreateQueueRequest {
        queue: name.to_owned(),
        topics: vec![topic.to_owned()],
        settings: settings
            .iter()
            .filter_map(|(key, _, value)| Some(((*key).to_owned(), (*value)?.to_owned())))
            .collect(),
        start: from_end.map(|_| v1::QueuePosition { to: Some(To::Anchor(v1::SeekAnchor::End.into())) }),
        validate_only,
        delays,
        ..Default::default()
    };
    let queue =
        call.queues().create_queue(request).await.map_err(|failed| with_label(failed.error().into()))?;
    let dead_letters = setting(&queue, keys::DEAD_LETTER_TOPIC);
    let failures = format!(
        "You become its owner, with whose permissions it writes dead letters to topic {dead_letters}."
    );
    let command = Command::new("queue create").option("--topic", topic).option_if("--from", from_end);
    let command = settings.iter().fold(command, |command, (_, flag, value)| command.option_if(flag, *value));
    let command = if delays { command.flag("--delays") } else { command };
    let what = format!("queue {name} on topic {topic}");
    let topics: Vec<&str> = queue.topics.iter().map(|it| it.topic.as_str()).collect();
    let details = html! {
        @for warning in &queue.warnings { (message(Tone::Warning, warning)) }
        @if !queue.created_topics.is_empty() {
            (message(Tone::Neutral, &format!("new topics: {}", queue.created_topics.join(", "))))
        }
        @if delays {
            (message(Tone::Neutral, &format!(
                "workers need the permission to read these topics, and Kafka share consumers must subscribe to all of them: {}",
                topics.join(", ")
            )))
        }
    };
    Ok(Effect {
        details,
        next: vec![("Open queue", call.options.queue_url(name, ""))],
        ..Effect::new(
            format!("This creates {what}. {failures}"),
            format!("Created {what}."),
            command.on(name),
        )
    })
}

/// Rewrites the broker's `setting=value: why` and `field: why` with the label of the form's field.
fn with_label(failure: Failure) -> Failure {
    // Queues share their names, and so this error, with groups.
    if failure.message.starts_with("invalid group name") {
        return Failure { message: failure.message.replace("group name", "queue name"), ..failure };
    }

    let labeled = LABELS.iter().find_map(|(name, label)| {
        let rest = failure.message.strip_prefix(name)?;
        match rest.strip_prefix('=') {
            Some(value) => Some(format!("{label} {value}")),
            None => rest.starts_with(':').then(|| format!("{label}{rest}")),
        }
    });
    Failure { message: labeled.unwrap_or(failure.message), ..failure }
}
