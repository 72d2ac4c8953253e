//! Writes the declaration of a topic as a person would.

use caudal_client::administration::topics::{ConfigSource, TopicDescription};
use caudal_display::toml::quoted;
use caudal_display::units::with_unit;

use super::is_managed_setting;

/// One `[[topic]]` table.
pub(in crate::topic) fn table(topic: &TopicDescription) -> String {
    let mut lines = vec![
        "[[topic]]".to_owned(),
        format!("name = {}", quoted(&topic.name)),
        format!("partitions = {}", topic.partitions.len()),
    ];
    // Declaring it would carry the single replica of a development broker into production.
    if !topic.has_default_replicas {
        lines.push(format!("replicas = {}", topic.replicas));
    }

    let mut entries: Vec<_> = topic.configs.iter().filter(|entry| !is_managed_setting(&entry.key)).collect();
    entries.sort_by_key(|entry| &entry.key);
    for entry in entries {
        let line = format!("{} = {}", entry.key, literal(&with_unit(&entry.key, &entry.value)));
        match entry.source {
            ConfigSource::Topic => lines.push(line),
            // Declaring it would carry the defaults of a development cluster, such as its durability, into production.
            ConfigSource::Broker => lines.push(format!("# {line}  # from the brokers' configuration")),
            _ => {}
        }
    }
    lines.join("\n") + "\n"
}

fn literal(value: &str) -> String {
    let is_integer = value.parse::<i64>().is_ok_and(|number| number.to_string() == value);
    if is_integer || value == "true" || value == "false" { value.to_owned() } else { quoted(value) }
}
