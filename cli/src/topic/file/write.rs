//! Writes the declarations of topics, queues and ACLs as a person would.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::administration::access::{Resource, Rule};
use caudal_client::administration::topics::{ConfigSource, TopicDescription};
use caudal_display::toml::quoted;
use caudal_display::units::with_unit;

use super::is_managed_setting;
use super::queue::{DeclaredQueue, FLAGS, key_of, needs_unit};
use crate::access::{effect, written};

/// One `[[topic]]` table.
pub(in crate::topic) fn topic(topic: &TopicDescription) -> String {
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

/// One `[[queue]]` table.
pub(in crate::topic) fn queue(queue: &DeclaredQueue) -> String {
    let mut lines = vec![
        "[[queue]]".to_owned(),
        format!("name = {}", quoted(&queue.name)),
        format!("topics = {}", array(&queue.topics)),
    ];
    let flags = FLAGS.iter().filter(|(_, name)| queue.flags.contains(name)).map(|(key, _)| *key);
    lines
        .extend(queue.delays.then_some("delays").into_iter().chain(flags).map(|key| format!("{key} = true")));

    for (setting, value) in &queue.settings {
        let key = key_of(setting);
        let value = with_unit(setting, value);
        lines.push(match value.as_str() {
            "" => "drop-failed = true".to_owned(),
            ms if needs_unit(key) && ms.parse::<u64>().is_ok() => format!("{key} = \"{ms}ms\""),
            value => format!("{key} = {}", literal(value)),
        });
    }
    lines.join("\n") + "\n"
}

/// The `[[acl]]` tables. The names on which a user has the same operations share one.
pub(in crate::topic) fn acls(rules: &[Rule]) -> Vec<String> {
    let mut by_name: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
    for rule in rules {
        let scope = (&rule.user, effect(rule), &rule.host, rule.resource);
        by_name.entry((scope, written(rule))).or_default().insert(rule.operation.name());
    }

    let mut by_operations: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for ((scope, name), operations) in by_name {
        by_operations.entry((scope, operations)).or_default().push(name);
    }

    let mut tables = Vec::new();
    for (((user, effect, host, resource), operations), names) in by_operations {
        let names = match resource {
            Resource::Cluster => "cluster = true".to_owned(),
            other => format!("{}s = {}", other.name(), array(names)),
        };
        let host = host.as_ref().map(|host| format!("host = {}\n", quoted(host))).unwrap_or_default();
        tables.push(format!(
            "[[acl]]\nuser = {}\n{effect} = {}\n{names}\n{host}",
            quoted(user),
            array(operations)
        ));
    }
    tables
}

fn array(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| quoted(item.as_ref())).collect();
    format!("[{}]", items.join(", "))
}

fn literal(value: &str) -> String {
    let is_integer = value.parse::<i64>().is_ok_and(|number| number.to_string() == value);
    if is_integer || value == "true" || value == "false" { value.to_owned() } else { quoted(value) }
}
