//! The output of `caudal migrate --dry-run`.

use std::collections::BTreeMap;

use caudal_transfer::migrate::{DryRun, Error, SettingDifference, TopicReport};
use serde::Serialize;

use crate::context::{Context, print};
use crate::escape::escaped;
use crate::failure::Failure;
use crate::table::Table;

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    topics: Vec<TopicDocument<'a>>,
    groups: Vec<GroupDocument<'a>>,
    users: &'a [String],
    queues: &'a [String],
    schemas: usize,
    warnings: &'a [String],
    broker_settings: &'a [SettingDifference],
}

#[derive(Serialize)]
struct TopicDocument<'a> {
    name: &'a str,
    partitions: i32,
    replicas: i32,
    offsets: i64,
    action: &'static str,
    settings: &'a BTreeMap<String, String>,
    changes: &'a [String],
    error: Option<String>,
}

#[derive(Serialize)]
struct GroupDocument<'a> {
    name: &'a str,
    offsets: usize,
    active: bool,
    error: Option<String>,
}

pub(super) fn show(context: &Context, plan: DryRun) -> Result<(), Failure> {
    let groups = plan.groups.iter().map(|group| GroupDocument {
        name: &group.name,
        offsets: group.offsets,
        active: group.is_active,
        error: group.error.as_ref().map(Error::to_string),
    });
    let document = Document {
        dry_run: true,
        topics: plan.topics.iter().map(topic).collect(),
        groups: groups.collect(),
        users: &plan.users,
        queues: &plan.queues,
        schemas: plan.schemas,
        warnings: &plan.warnings,
        broker_settings: &plan.broker_settings,
    };
    if context.json {
        context.print_json(&document)?;
    } else {
        print(text(&document).as_bytes())?;
    }
    let has_successes = plan.topics.iter().any(|topic| topic.error.is_none());
    let errors = plan.topics.into_iter().map(|topic| topic.error);
    let errors = errors.chain(plan.groups.into_iter().map(|group| group.error));
    super::fail_with(errors.flatten().chain(plan.queue_errors).collect(), has_successes)
}

fn topic(topic: &TopicReport) -> TopicDocument<'_> {
    TopicDocument {
        name: &topic.name,
        partitions: topic.partitions,
        replicas: topic.replicas,
        offsets: topic.offsets,
        action: match topic.error {
            Some(_) => "skip",
            None if topic.resumes => "resume",
            None => "create",
        },
        settings: &topic.settings.values,
        changes: &topic.settings.changes,
        error: topic.error.as_ref().map(Error::to_string),
    }
}

fn text(document: &Document<'_>) -> String {
    let mut topics = Table::new(&["topic", "partitions", "replicas", "offsets", "action"]).right(&[1, 2, 3]);
    let mut notes = String::new();
    for topic in &document.topics {
        let numbers =
            [topic.partitions.into(), topic.replicas.into(), topic.offsets].map(|n: i64| n.to_string());
        topics.row([topic.name.to_owned()].into_iter().chain(numbers).chain([topic.action.to_owned()]));
        for change in topic.changes.iter().filter(|_| topic.error.is_none()) {
            notes += &escaped(&format!("topic {}: {change}", topic.name));
            notes.push('\n');
        }
    }
    let mut text = topics.render() + "\n";
    if !document.groups.is_empty() {
        let mut groups = Table::new(&["group", "offsets", "active"]).right(&[1]);
        for group in &document.groups {
            let active = if group.active { "yes" } else { "no" };
            groups.row([group.name.to_owned(), group.offsets.to_string(), active.to_owned()]);
        }
        text += &(groups.render() + "\n");
    }
    for (kind, names) in [("Users with their ACLs", document.users), ("Queues", document.queues)] {
        let names = if names.is_empty() { "none are copied".to_owned() } else { escaped(&names.join(", ")) };
        notes += &format!("{kind}: {names}.\n");
    }
    notes += &match document.schemas {
        0 => "Schemas: none are copied; see --from-registry.\n".to_owned(),
        count => format!("Schemas: {count}, with their ids.\n"),
    };
    notes += "Transactional ids are not copied.\n";
    notes.extend(document.warnings.iter().map(|warning| escaped(&format!("Check: {warning}")) + "\n"));
    text + &notes
}
