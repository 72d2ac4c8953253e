//! The settings of a topic, and the links to the changes that delete data.

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::topics::{
    ConfigSource, ConfigValue, Effect, TOPIC_KEYS, Topic, TopicKey, is_maintained_setting,
};
use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use maud::{Markup, html};

use super::topic::Heading;
use crate::call::Call;
use crate::reply::Outcome;
use crate::view::table::{numeric, table, text};
use crate::view::text::{rounded, visible};
use crate::view::widgets::{Tone, badge, card, notice};

pub(crate) async fn page(call: &Call) -> Outcome {
    let heading = Heading::load(call, false).await?;
    let url = |page| call.options.topic_url(&call.topic, page);
    let content = html! {
        @if call.context.may(Right::topic(Operation::DescribeConfigs, &call.topic)) {
            (settings(call, &heading.topic))
        } @else {
            (notice(Tone::Neutral, html! { "The settings require the " code { "describe-configs" } " permission on this topic." }))
        }
        @if call.offers(Right::topic(Operation::Delete, &call.topic)) {
            (card("Delete data", html! {}, html! {
                div.choice {
                    div { b { "Trim the topic" } p.hint { "Deletes the records before an offset or a time." } }
                    a.button.danger href=(url("/trim")) { "Trim records" }
                }
                div.choice {
                    div { b { "Delete the topic" } p.hint { "Deletes the topic with all its records." } }
                    a.button.danger href=(url("/delete")) { "Delete topic" }
                }
            }))
        }
    };
    Ok(heading.page(call, "Settings", content).into())
}

fn settings(call: &Call, topic: &Topic) -> Markup {
    let mut described = topic.describe();
    // These are described only once they are set, but this page is where users set them.
    let validation = TOPIC_KEYS.iter().filter(|key| key.name.starts_with("schema."));
    described.extend(
        validation.map(|key| {
            (key.name, ConfigValue { value: key.default.to_owned(), source: ConfigSource::Default })
        }),
    );
    let all = TOPIC_KEYS
        .iter()
        .filter_map(|key| Some((key, &described.iter().find(|(name, _)| **name == *key.name)?.1)));
    let (main, other): (Vec<_>, Vec<_>) = all.partition(|(key, value)| {
        matches!(key.effect, Effect::Acts(_) | Effect::ActsWhereSet(_)) || value.source == ConfigSource::Topic
    });
    let may_edit = call.offers(Right::topic(Operation::AlterConfigs, &topic.name));
    let row = |(key, value): (&TopicKey, &ConfigValue)| {
        let edit = call.options.topic_url(&topic.name, "/alter").with("key", key.name);
        [
            html! { code { (key.name) } div.hint.wide { (key.doc) } },
            setting_value(key.name, &value.value),
            match value.source {
                ConfigSource::Topic => badge(Tone::Neutral, "Topic"),
                ConfigSource::Broker => html! { "Broker" },
                ConfigSource::Default => html! { span.faint { "Default" } },
            },
            html! {
                @if may_edit && !matches!(key.effect, Effect::Only { .. }) && !is_maintained_setting(key.name) {
                    a href=(edit) aria-label={ "Edit " (key.name) } { "Edit" }
                }
            },
        ]
    };
    let columns = || [text("Setting"), text("Value"), text("Source").wide(), numeric("Action")];
    html! {
        div.card.settings {
            (table("Settings", columns(), main.into_iter().map(row)))
            details.more {
                summary { "Kafka settings with a fixed value" }
                (table("Kafka settings with a fixed value", columns(), other.into_iter().map(row)))
            }
        }
    }
}

/// The value of a setting. A duration or a size is followed by its plain number.
pub(crate) fn setting_value(key: &str, value: &str) -> Markup {
    let readable = value.parse::<i64>().ok().and_then(|number| match number {
        _ if !key.ends_with(".ms") && !key.ends_with(".bytes") => None,
        -1 | i64::MAX => Some("Unlimited".to_owned()),
        ..=0 => None,
        _ if key.ends_with(".ms") => Some(rounded(&show_duration(number))),
        _ => Some(rounded(&show_size(number.unsigned_abs()))),
    });
    html! { @if let Some(readable) = readable { (readable) div.hint { (value) } } @else { (visible(value)) } }
}
