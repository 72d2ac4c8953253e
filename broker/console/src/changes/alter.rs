//! Changes a setting of a topic, or adds partitions.

use caudal_broker_api::access::Operation;
use caudal_broker_api::errors::shown;
use caudal_broker_api::topics::{Accepts, ConfigSource, TOPIC_KEYS};
use caudal_display::units::plain_topic_value;
use caudal_proto::v1;
use http::StatusCode;
use maud::html;

use super::{Change, Command, Effect, Target, losses, only};
use crate::call::Call;
use crate::pages::settings::setting_value;
use crate::reply::{Failure, Outcome};
use crate::view::table::{table, text};
use crate::view::text::{count, plural};

pub(crate) async fn setting(call: &Call) -> Outcome {
    let (target, name) = (Target::find(call, Operation::AlterConfigs)?, call.parameters.text("key"));
    let unknown = || Failure::new(StatusCode::NOT_FOUND, format!("{:?} is not a topic setting", shown(name)));
    let key = TOPIC_KEYS.iter().find(|key| key.name == name).ok_or_else(unknown)?;
    let own = target.topic.values.get(name).filter(|value| value.source == ConfigSource::Topic);
    let field = call.parameters.field("value", name).initial(own.map_or("", |own| &own.value));
    let hint = match name.rsplit('.').next() {
        Some("ms") => "Milliseconds, or a duration such as 12h or 30d. Leave it empty for the default.",
        Some("bytes") => "Bytes, or a size such as 64MiB. Leave it empty for the default.",
        _ => "Leave it empty for the default.",
    };
    let fields = html! {
        input type="hidden" name="key" value=(name);
        @match key.accepts {
            Accepts::OneOf(words) => {
                (field.select(&[("", "Default")].into_iter().chain(words.iter().map(|word| (*word, *word))).collect::<Vec<_>>()))
            }
            _ => (field.placeholder("Default").hint(hint).input()),
        }
        p { (key.doc) }
    };
    let change = Change::of_topic(call, "Change setting", "/alter", Some(fields));
    change.respond(|validate_only| alter(call, &target, validate_only)).await
}

async fn alter(call: &Call, target: &Target, validate_only: bool) -> Result<Effect, Failure> {
    let (key, value) = (call.parameters.text("key"), call.parameters.text("value").trim());
    let mut alteration = v1::TopicAlteration { name: call.topic.clone(), ..Default::default() };
    let command = if value.is_empty() {
        alteration.unset.push(key.to_owned());
        Command::new("topic alter").option("--unset", key)
    } else {
        alteration.set.insert(key.to_owned(), plain_value(key, value)?);
        Command::new("topic alter").option("--set", format_args!("{key}={value}"))
    };
    let request = v1::AlterTopicsRequest { topics: vec![alteration], validate_only };
    let altered = only(target.context.alter_topics(request).await?.results)?;
    Failure::check(altered.error)?;
    let change = losses::settings_change(&target.topic, &altered.changes);
    let loss = if validate_only { losses::of_settings(call, &target.topic, &change).await } else { None };
    let weaker = change.weaker_validation(&call.topic);
    let rows = altered.changes.iter().map(|v1::ConfigChange { key, before, after }| {
        [html! { code { (key) } }, setting_value(key, before), setting_value(key, after)]
    });
    let will = match (&loss, &weaker) {
        (Some(_), _) => format!("This changes {key}, and deletes records permanently:"),
        (None, Some(weaker)) => format!("This changes {key}. As a result, {weaker}."),
        (None, None) => format!("This changes {key}, with immediate effect."),
    };
    let readers = if loss.is_some() { losses::readers(call).await } else { losses::Readers::default() };
    let current: Vec<&str> = altered.changes.iter().map(|change| change.before.as_str()).collect();
    let effect = Effect {
        estimate: loss.as_ref().map(|loss| format!("{}.", loss.text)).unwrap_or_default(),
        at_stake: loss.as_ref().map_or(0, |loss| loss.records),
        details: html! {
            @if !altered.changes.is_empty() { div.card { (table("Changes", [text("Setting"), text("Before"), text("After")], rows)) } }
            (readers.table)
        },
        confirm: (loss.is_some() || weaker.is_some()).then(|| call.topic.clone()),
        pinned: vec![target.pin.clone(), ("current", current.join(" ")), readers.pin()],
        next: vec![("Back to settings", call.options.topic_url(&call.topic, "/settings"))],
        ..Effect::new(will, format!("Changed {key} of topic {}.", call.topic), command.on(&call.topic))
    };
    Ok(effect.unless(altered.changes.is_empty(), &format!("the value of {key} stays the same")))
}

/// A setting's value as it was typed, converted to what the broker takes.
pub(super) fn plain_value(key: &str, value: &str) -> Result<String, Failure> {
    plain_topic_value(key, value.to_owned()).map_err(|why| Failure::invalid(format!("{key} {why}")))
}

pub(crate) async fn partitions(call: &Call) -> Outcome {
    let target = Target::find(call, Operation::Alter)?;
    if target.topic.config.has_key_index {
        let message = format!(
            "cannot add partitions to topic {}: it has key.index=true, and they would move its keys",
            call.topic
        );
        return Err(Failure::new(StatusCode::CONFLICT, message));
    }

    let hint = format!(
        "The topic has {}. Partitions cannot be removed later.",
        plural(target.topic.partition_count(), "partition")
    );
    let fields = call.parameters.field("count", "Partitions to add").initial("1").hint(&hint).input();
    let change = Change::of_topic(call, "Add partitions", "/add-partitions", Some(fields));
    change.respond(|validate_only| add(call, &target, validate_only)).await
}

async fn add(call: &Call, target: &Target, validate_only: bool) -> Result<Effect, Failure> {
    let (added, from) =
        (call.parameters.required("count", "number of partitions")?, target.topic.partition_count());
    let request = v1::AddPartitionsRequest {
        name: call.topic.clone(),
        count: added,
        validate_only,
        from: Some(from),
        placements: Vec::new(),
    };
    let total = target.context.add_partitions(request).await?.partitions;
    let what =
        format!("{} to topic {}, for a total of {}", plural(added, "partition"), call.topic, count(total));
    let moved = if validate_only { losses::of_new_partitions(call, &target.topic).await } else { None };
    let estimate = match &moved {
        Some(moved) => format!("As a result, {moved}."),
        None => "Existing keys may then map to different partitions.".to_owned(),
    };
    Ok(Effect {
        estimate,
        confirm: moved.map(|_| call.topic.clone()),
        pinned: vec![target.pin.clone(), ("from", from.to_string())],
        next: vec![("Show partitions", call.options.topic_url(&call.topic, "/partitions"))],
        ..Effect::new(
            format!("This adds {what}."),
            format!("Added {what}."),
            Command::new("topic add-partitions").option("--count", added).on(&call.topic),
        )
    })
}
