//! Compares the source's broker settings with those of each target broker, and finds the differences that clients would notice.
//!
//! Caudal reports its settings with Kafka's names and units, so `table` says only which differences matter, and what to do.

mod table;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use caudal_display::duration::exact_duration;
use caudal_transfer_kafka::{Config, HIDDEN};
use serde::Serialize;
use tokio::time::timeout;

use self::table::{Matters, RULES, Remedy, Rule};
use super::Migration;
use super::limits::SETTINGS_TIMEOUT;
use super::settings::{MESSAGE_BYTES_MAX, equivalent};

/// Broker settings by Kafka's names.
type Values = BTreeMap<String, String>;

/// Every release of Kafka has these, so a source without them hides its settings.
const ALWAYS_REPORTED: [&str; 3] = ["log.retention.ms", "num.partitions", "offsets.retention.minutes"];

/// Caudal's share groups have Kafka's defaults, which no broker setting changes.
const SHARE_DEFAULTS: [(&str, &str); 2] =
    [("group.share.delivery.count.limit", "5"), ("group.share.record.lock.duration.ms", "30000")];

/// The result of comparing the broker settings of both clusters.
#[derive(Debug, Default)]
pub struct SettingsComparison {
    /// The differences that clients would notice.
    pub differences: Vec<SettingDifference>,
    /// What could not be compared, and why.
    pub omissions: Vec<String>,
}

/// A broker setting whose value in Caudal would change what clients experience.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SettingDifference {
    /// Kafka's name. For a setting that exists in several units, it is the one in milliseconds.
    pub name: &'static str,
    /// The source's value.
    pub source: String,
    /// Caudal's value, in the same unit.
    pub target: String,
    /// The target brokers that have this value.
    pub nodes: Vec<i32>,
    /// What clients would notice.
    pub effect: &'static str,
    /// The broker setting, as `KEY=VALUE`, that comes closest to the source's. `None` if Caudal has none.
    pub setting: Option<String>,
    /// What to do.
    pub advice: String,
}

impl fmt::Display for SettingDifference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SettingDifference { name, source, target, nodes, effect, advice, .. } = self;
        let noun = if nodes.len() == 1 { "node" } else { "nodes" };
        let nodes = nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(", ");
        write!(formatter, "the source has {name}={source}, but Caudal has {target} on {noun} {nodes}, ")?;
        write!(formatter, "so {effect}: {advice}")
    }
}

impl SettingsComparison {
    /// One line for each difference and each omission.
    pub fn warnings(&self) -> Vec<String> {
        let differences = self.differences.iter().map(SettingDifference::to_string);
        differences.chain(self.omissions.iter().cloned()).collect()
    }
}

impl Migration {
    /// Compares the broker settings of both clusters. A cluster that does not reveal them is named in the result.
    pub async fn compare_settings(&self) -> SettingsComparison {
        self.compare_with_target(&self.source_settings().await).await
    }

    /// The settings of one source broker. The error is the warning for the user.
    pub(super) async fn source_settings(&self) -> Result<Vec<Config>, String> {
        let reason = match timeout(SETTINGS_TIMEOUT, self.source.broker_configs()).await {
            Ok(Ok(configs)) => return Ok(configs),
            Ok(Err(error)) if error.is_denied() => "grant the user DescribeConfigs on the cluster".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("the source did not respond within {SETTINGS_TIMEOUT:?}"),
        };
        Err(format!("the source's broker settings were not checked or compared with Caudal's: {reason}"))
    }

    pub(super) async fn compare_with_target(
        &self,
        source: &Result<Vec<Config>, String>,
    ) -> SettingsComparison {
        let source = match source {
            Ok(source) => source,
            Err(omission) => {
                return SettingsComparison { differences: Vec::new(), omissions: vec![omission.clone()] };
            }
        };
        let mut omissions = Vec::new();
        let targets = self.target_settings(&mut omissions).await;
        let mut comparison = compare(source, &targets);
        comparison.omissions.extend(omissions);
        comparison
    }

    /// The settings of each target broker, by node id. Each broker has its own configuration file.
    async fn target_settings(&self, omissions: &mut Vec<String>) -> BTreeMap<i32, Values> {
        let admin = self.target.admin();
        let mut targets = BTreeMap::new();
        let nodes = match admin.describe_cluster().await {
            Ok(cluster) => cluster.nodes,
            Err(error) => {
                omissions.push(format!("Caudal's broker settings were not compared: {error}"));
                return targets;
            }
        };
        for node in &nodes {
            // The address that a lone broker advertises need not be reachable from here.
            let address = (nodes.len() > 1).then_some(node.address.as_str());
            let reason = if node.up {
                match timeout(SETTINGS_TIMEOUT, admin.kafka_settings(address)).await {
                    Ok(Ok(settings)) => {
                        targets.insert(node.node_id, settings);
                        continue;
                    }
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => format!("it did not respond within {SETTINGS_TIMEOUT:?}"),
                }
            } else {
                "it is down".to_owned()
            };
            omissions
                .push(format!("the settings of Caudal's node {} were not compared: {reason}", node.node_id));
        }
        targets
    }
}

fn compare(source: &[Config], targets: &BTreeMap<i32, Values>) -> SettingsComparison {
    let source = effective_values(source);
    let mut comparison = SettingsComparison::default();
    for rule in RULES {
        // An older source lacks some settings, along with their features.
        let Some(source_value) = source.get(rule.name) else { continue };
        let mut nodes_by_value: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for (node, target) in targets {
            let share_default =
                SHARE_DEFAULTS.iter().find(|(name, _)| *name == rule.name).map(|(_, value)| *value);
            if let Some(value) = target.get(rule.name).map(String::as_str).or(share_default) {
                nodes_by_value.entry(value).or_default().push(*node);
            }
        }
        for (target_value, nodes) in nodes_by_value {
            if is_noticed(rule, source_value, target_value) {
                comparison.differences.push(difference(rule, source_value, target_value, nodes));
            }
        }
    }
    let hidden: Vec<&str> = ALWAYS_REPORTED.into_iter().filter(|name| !source.contains_key(*name)).collect();
    if !hidden.is_empty() {
        let names = hidden.join(", ");
        comparison
            .omissions
            .push(format!("the source does not report {names}: compare its broker settings by hand"));
    }
    comparison
}

/// Resolves the settings that Kafka has under several names, and spells each value as Caudal does.
fn effective_values(configs: &[Config]) -> Values {
    // A setting without a value looks hidden if its synonym in another unit is set.
    let known = configs.iter().filter(|config| config.value != HIDDEN);
    let mut values: Values = known.map(|config| (config.name.clone(), config.value.clone())).collect();
    for (name, synonym, unit_ms) in [
        ("log.retention.ms", "log.retention.minutes", 60_000),
        ("log.retention.ms", "log.retention.hours", 3_600_000),
        ("log.roll.ms", "log.roll.hours", 3_600_000),
    ] {
        if let Some(count) = values.get(synonym).and_then(|count| count.parse::<i64>().ok()) {
            values.entry(name.to_owned()).or_insert_with(|| count.saturating_mul(unit_ms).to_string());
        }
    }
    // Up to Kafka 3.9, one older setting stands in for each limit of timestamps that is not set.
    if let Some(limit) = values.get("log.message.timestamp.difference.max.ms").cloned() {
        for name in ["log.message.timestamp.after.max.ms", "log.message.timestamp.before.max.ms"] {
            if values.get(name).is_none_or(|value| value.parse() == Ok(i64::MAX)) {
                values.insert(name.to_owned(), limit.clone());
            }
        }
    }
    // An empty policy keeps all records.
    if values.get("log.cleanup.policy").is_some_and(String::is_empty) {
        let unlimited =
            [("log.cleanup.policy", "delete"), ("log.retention.ms", "-1"), ("log.retention.bytes", "-1")];
        values.extend(unlimited.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    for rule in RULES {
        if let Remedy::TopicDefault(key) = rule.remedy
            && let Some(value) = values.get_mut(rule.name)
        {
            *value = equivalent(key, value);
        }
    }
    values
}

fn is_noticed(rule: &Rule, source: &str, target: &str) -> bool {
    if rule.harmless == Some(source) {
        return false;
    }
    match (rule.matters, source.parse::<i64>(), target.parse::<i64>()) {
        (Matters::IfLower, Ok(source), Ok(target)) => target < source,
        (Matters::IfHigher, Ok(source), Ok(target)) => target > source,
        // The order of a list, such as `compact,delete`, has no meaning.
        _ => source.split(',').collect::<BTreeSet<_>>() != target.split(',').collect::<BTreeSet<_>>(),
    }
}

fn difference(rule: &Rule, source: &str, target: &str, nodes: Vec<i32>) -> SettingDifference {
    let (setting, advice) = remedy(rule.remedy, source);
    SettingDifference {
        name: rule.name,
        source: source.to_owned(),
        target: target.to_owned(),
        nodes,
        effect: rule.effect,
        setting,
        advice,
    }
}

/// Caudal's setting for the source's value, and the advice for the user.
fn remedy(remedy: Remedy, source: &str) -> (Option<String>, String) {
    let number = source.parse::<i64>().ok();
    let mut remark = "";
    let setting = match remedy {
        Remedy::Other(advice) => return (None, advice.to_owned()),
        Remedy::TopicDefault(key @ "max.message.bytes") if number > Some(MESSAGE_BYTES_MAX) => {
            remark = ", which is the maximum, and keep the producers' batches within it";
            format!("topic.{key}={MESSAGE_BYTES_MAX}")
        }
        Remedy::TopicDefault(key) => format!("topic.{key}={source}"),
        Remedy::Setting(key) => format!("{key}={source}"),
        Remedy::Duration { key, unit_ms, max_ms } => {
            match number.map(|count| count.saturating_mul(unit_ms)) {
                Some(ms) => {
                    if ms > max_ms {
                        remark = ", which is the maximum";
                    }
                    let (count, unit) = exact_duration(ms.min(max_ms).unsigned_abs());
                    format!("{key}={}{count}{unit}", if ms < 0 { "-" } else { "" })
                }
                None => return (None, format!("see the setting {key}")),
            }
        }
    };
    let advice = format!("set {setting}{remark}");
    (Some(setting), advice)
}
