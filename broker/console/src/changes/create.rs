//! Creates a topic.

use caudal_broker_api::access::{Operation, Right};
use caudal_display::pair::Pair;
use caudal_proto::v1;
use maud::html;

use super::{Change, Command, Effect, only};
use crate::call::Call;
use crate::reply::{Failure, Outcome};
use crate::url::Parameters;
use crate::view::layout::Section;
use crate::view::text::plural;

/// The settings that have a field of their own.
const SETTINGS: [&str; 3] = ["retention.ms", "cleanup.policy", "durability"];

pub(crate) async fn handle(call: &Call) -> Outcome {
    let field = |name, label| call.parameters.field(name, label);
    let policies = [
        ("", "Default"),
        ("delete", "Delete old records"),
        ("compact", "Compact by key"),
        ("compact,delete", "Compact and delete"),
    ];
    let fields = html! {
        (field("name", "Name").placeholder("orders").hint("Letters, digits, dots, underscores and hyphens.").input())
        div.row {
            (field("partitions", "Partitions").initial("1").hint("A group can use one consumer per partition.").input())
            (field("replicas", "Replication factor").hint("The default is 3 with three or more brokers, otherwise 1.")
                .select(&[("", "Default"), ("1", "1"), ("3", "3"), ("5", "5")]))
        }
        div.row {
            (field(SETTINGS[0], "Retention").placeholder("Default").hint("With a unit, such as 12h or 30d; -1 is unlimited.").input())
            (field(SETTINGS[1], "Cleanup policy").select(&policies))
            (field(SETTINGS[2], "Durability").select(&[("", "Default"), ("synced", "Synced to disk"), ("memory", "Memory")]))
        }
        (field("settings", "Other settings").placeholder("retention.bytes=10GiB").hint("One key=value per line.").lines(2))
    };
    let change = Change {
        call,
        section: Section::Topics,
        title: "Create topic",
        parents: vec![("Topics".to_owned(), call.options.url("/topics"))],
        action: call.options.url("/create-topic"),
        fields: Some(fields),
        is_harmless: true,
    };
    change.respond(|validate_only| run(call, validate_only)).await
}

/// The settings as they were typed, with their units.
fn settings(parameters: &Parameters) -> Result<Vec<Pair>, Failure> {
    let own = SETTINGS
        .iter()
        .map(|key| Pair { key: (*key).to_owned(), value: parameters.text(key).trim().to_owned() });
    let mut settings: Vec<Pair> = own.filter(|pair| !pair.value.is_empty()).collect();

    // Unlike the name of the setting, the label of this field does not say that a number is in milliseconds.
    if let Ok(number) = parameters.text(SETTINGS[0]).trim().parse::<u64>() {
        return Err(Failure::invalid(format!(
            "the retention needs a unit: write {number}d for days, {number}h for hours, or {number}ms for milliseconds"
        )));
    }

    for line in parameters.text("settings").lines().filter(|line| !line.trim().is_empty()) {
        let Pair { key, value } = line.parse().map_err(Failure::invalid)?;
        settings.push(Pair { key: key.trim().to_owned(), value: value.trim().to_owned() });
    }
    settings.sort_by(|one, other| one.key.cmp(&other.key));
    match settings.windows(2).find(|pair| pair[0].key == pair[1].key) {
        Some(twice) => {
            Err(Failure::invalid(format!("{} is set twice: remove one of the values", twice[0].key)))
        }
        None => Ok(settings),
    }
}

async fn run(call: &Call, validate_only: bool) -> Result<Effect, Failure> {
    let (name, settings) = (call.parameters.text("name").trim(), settings(&call.parameters)?);
    let partitions = call.parameters.number("partitions", "number of partitions")?;
    let replicas = call.parameters.number("replicas", "replication factor")?;
    let configs =
        settings.iter().map(|Pair { key, value }| Ok((key.clone(), super::alter::plain_value(key, value)?)));
    let topic = v1::NewTopic {
        name: name.to_owned(),
        partitions,
        replicas,
        configs: configs.collect::<Result<_, Failure>>()?,
        placements: Vec::new(),
    };
    let request = v1::CreateTopicsRequest { topics: vec![topic], validate_only, if_not_exists: false };
    let created = only(call.topics(Operation::Create).create_topics(request).await?.results)?;
    Failure::check(created.error)?;
    let command =
        Command::new("topic create").option_if("--partitions", partitions).option_if("--replicas", replicas);
    let command = settings.iter().fold(command, |command, Pair { key, value }| {
        command.option("--config", format_args!("{key}={value}"))
    });
    let what = format!(
        "topic {name} with {} and replication factor {}",
        plural(created.partitions, "partition"),
        created.replicas
    );
    let url = |page| call.options.topic_url(name, page);
    let offers = |operation| call.offers(Right::topic(operation, name));
    let next = [
        offers(Operation::Describe).then(|| ("Open topic", url(""))),
        offers(Operation::Write).then(|| ("Produce record", url("/produce"))),
        (!offers(Operation::Describe)).then(|| ("Back to topics", call.options.url("/topics"))),
    ];
    Ok(Effect {
        next: next.into_iter().flatten().collect(),
        ..Effect::new(format!("This creates {what}."), format!("Created {what}."), command.on(name))
    })
}

#[test]
fn settings_come_from_fields_and_lines_but_not_from_both() {
    let keys = |form: &str| {
        let settings = settings(&Parameters::parse("", form.as_bytes()).unwrap());
        settings
            .map(|all| {
                all.iter().map(|pair| format!("{}={}", pair.key, pair.value)).collect::<Vec<_>>().join(" ")
            })
            .ok()
    };
    assert_eq!(
        keys("retention.ms=1d&durability=&settings=a+%3D+1%0D%0A%0D%0Ab=2").unwrap(),
        "a=1 b=2 retention.ms=1d"
    );
    assert_eq!([keys("retention.ms=1d&settings=retention.ms=2d"), keys("settings=a")], [None, None]);
}
