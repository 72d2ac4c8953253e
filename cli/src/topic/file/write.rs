//! Writes the declaration of a topic as a person would.

use caudal_client::administration::topics::{ConfigSource, TopicDescription};

use super::is_managed_setting;

const DURATIONS: [(&str, i64); 4] = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000)];
const SIZES: [(&str, i64); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];

/// One `[[topic]]` table.
pub(in crate::topic) fn table(topic: &TopicDescription) -> String {
    let mut lines = vec![
        "[[topic]]".to_owned(),
        format!("name = {}", quoted(&topic.name)),
        format!("partitions = {}", topic.partitions.len()),
        format!("replicas = {}", topic.replicas),
    ];

    let mut entries: Vec<_> = topic.configs.iter().filter(|entry| !is_managed_setting(&entry.key)).collect();
    entries.sort_by_key(|entry| &entry.key);
    for entry in entries {
        let line = format!("{} = {}", entry.key, literal(&with_unit(&entry.key, &entry.value)));
        match entry.source {
            ConfigSource::Topic => lines.push(line),
            // Declaring it would carry the defaults of a development cluster, such as its durability, into production.
            ConfigSource::Broker => lines.push(format!("# {line}  # from the brokers' configuration")),
            ConfigSource::Default => {}
        }
    }
    lines.join("\n") + "\n"
}

/// A duration or a size in the largest unit that divides it. Other values are returned unchanged.
pub(in crate::topic) fn with_unit(key: &str, value: &str) -> String {
    let units: &[(&str, i64)] = match key.rsplit('.').next() {
        Some("ms") => &DURATIONS,
        Some("bytes") => &SIZES,
        _ => &[],
    };
    // The parser of durations counts nanoseconds, so it cannot read a longer one.
    let number = value.parse::<i64>().ok().filter(|number| (1..i64::MAX / 1_000_000).contains(number));
    for (unit, size) in units {
        if let Some(number) = number.filter(|number| number % size == 0) {
            return format!("{}{unit}", number / size);
        }
    }
    value.to_owned()
}

fn literal(value: &str) -> String {
    let is_integer = value.parse::<i64>().is_ok_and(|number| number.to_string() == value);
    if is_integer || value == "true" || value == "false" { value.to_owned() } else { quoted(value) }
}

/// TOML has the escapes of JSON, and also needs one for DEL.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}
