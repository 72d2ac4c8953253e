//! `caudal topic delete`.

use std::collections::BTreeSet;

use caudal_client::Admin;
use caudal_client::administration::topics::{DeletedTopic, Each};
use serde::Serialize;

use super::borrowed;
use super::guard::{self, Warnings};
use super::readers::Readers;
use crate::cluster::outdated::warn_of_outdated_nodes;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::glob::{is_pattern, matches};
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};

const EXAMPLES: &str = "Examples:
  caudal topic delete flights
  caudal topic delete orders payments --yes
  caudal topic delete 'test-*' --dry-run";

/// How many topics a question lists by name. A terminal has room for these; `--dry-run` lists all.
const ASKED_BY_NAME_MAX: usize = 10;

/// Delete topics and all their records
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Topic names or patterns (* matches any text, ? matches one character)
    #[arg(required = true, value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
    /// Show what would be deleted without deleting it
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    topics: Vec<TopicDocument>,
}

#[derive(Serialize)]
struct TopicDocument {
    name: String,
    topic_id: Option<String>,
    partitions: Option<i32>,
    warnings: Vec<String>,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let names = named(&admin, args.names).await?;
    let names = borrowed(&names);
    let asks = !args.dry_run && !args.yes;
    // A deletion removes the offsets of the groups, so the readers are looked up first.
    let readers = Readers::find(&admin, &names).await;
    if asks {
        let plan = admin.delete_topics(&names, true).await?;
        // If none can be deleted, the errors below say why.
        if plan.iter().any(|(_, answer)| answer.is_ok()) {
            warnings(&readers, &plan).print();
            guard::ask(&admin, &names, &question(&plan)).await?;
        }
    }
    let answers = admin.delete_topics(&names, args.dry_run).await?;
    let has_succeeded = answers.iter().any(|(_, result)| result.is_ok());
    if !args.dry_run && has_succeeded {
        warn_of_outdated_nodes(&admin).await;
    }
    let mut warnings = warnings(&readers, &answers);
    if !asks && !context.quiet {
        warnings.print();
    }

    let mut tally = Tally::default();
    let topics = answers.into_iter().map(|(name, answer)| match tally.take(answer) {
        Ok(topic) => TopicDocument {
            warnings: warnings.take(&name),
            name,
            topic_id: topic.id.map(|id| id.to_string()),
            partitions: Some(topic.partitions),
            error: None,
        },
        Err(error) => {
            TopicDocument { name, topic_id: None, partitions: None, warnings: Vec::new(), error: Some(error) }
        }
    });
    let document = Document { dry_run: args.dry_run, topics: topics.collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    tally.finish("topics", "deleted")
}

/// Replaces each pattern by the names that match. A pattern without a match stays, and the broker refuses it.
async fn named(admin: &Admin, names: Vec<String>) -> Result<Vec<String>, Failure> {
    if !names.iter().any(|name| is_pattern(name)) {
        return Ok(names);
    }
    let topics = admin.list_topics(false).await?;
    let (mut named, mut known) = (Vec::new(), BTreeSet::new());
    for name in names {
        let matching = topics.iter().filter(|topic| is_pattern(&name) && matches(&name, &topic.name));
        let mut matching: Vec<String> = matching.map(|topic| topic.name.clone()).collect();
        if matching.is_empty() {
            matching.push(name);
        }
        matching.retain(|name| known.insert(name.clone()));
        named.append(&mut matching);
    }
    Ok(named)
}

fn warnings(readers: &Readers, results: &Each<DeletedTopic>) -> Warnings {
    let mut warnings = Warnings::default();
    for (name, result) in results {
        if result.is_ok() {
            warnings.add(name, readers.of_deletion(name));
        }
    }
    warnings
}

fn question(plan: &Each<DeletedTopic>) -> String {
    let topics: Vec<_> = plan.iter().filter_map(|(_, answer)| answer.as_ref().ok()).collect();
    let named = topics.iter().take(ASKED_BY_NAME_MAX);
    let mut named: Vec<String> =
        named.map(|topic| format!("{} ({})", topic.name, partitions(topic.partitions))).collect();
    if let more @ 1.. = topics.len().saturating_sub(ASKED_BY_NAME_MAX) {
        named.push(format!("and {more} more (--dry-run lists them)"));
    }
    format!("delete {}, including all records", named.join(", "))
}

fn partitions(number: i32) -> String {
    counted(u64::try_from(number).unwrap_or(0), "partition")
}

fn table(document: &Document) -> Table {
    let mut table = Table::new(&["topic", "partitions", "status"]).right(&[1]);
    for topic in &document.topics {
        let status = match &topic.error {
            Some(error) => error.status(),
            None if document.dry_run => "would be deleted",
            None => "deleted",
        };
        let partitions = topic.partitions.map_or("-".to_owned(), |n| n.to_string());
        table.row([topic.name.clone(), partitions, status.to_owned()]);
    }
    table
}
