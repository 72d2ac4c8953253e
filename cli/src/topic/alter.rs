//! `caudal topic alter`.

use caudal_client::Admin;
use caudal_client::administration::topics::{ConfigChange, Each, TopicAlteration};
use caudal_display::topic_change::affects_records;
use serde::Serialize;

use super::guard::{self, Warnings};
use crate::cluster::outdated::warn_of_outdated_nodes;
use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = "Examples:
  caudal topic alter flights --set retention.ms=30d
  caudal topic alter orders payments --set retention.bytes=10GiB --unset segment.bytes
  caudal topic alter flights --unset retention.ms --dry-run";

/// Change the configuration of topics; changes take effect immediately
///
/// A change that deletes stored records or weakens schema validation needs confirmation.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["set", "unset"]))]
pub(crate) struct Args {
    /// The topics
    #[arg(required = true, value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
    /// Set a configuration value; units such as 7d and 64MiB are accepted
    #[arg(short = 'c', long, visible_alias = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    set: Vec<Pair>,
    /// Reset a configuration key to its default
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Show the changes without applying them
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
    changes: Vec<ChangeDocument>,
    warnings: Vec<String>,
    error: Option<ErrorDocument>,
}

#[derive(Serialize)]
struct ChangeDocument {
    key: String,
    before: String,
    after: String,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let alterations = args.names.iter().map(|name| {
        let alteration = args.unset.iter().fold(TopicAlteration::new(name), TopicAlteration::unset);
        args.set.iter().fold(alteration, |alteration, pair| alteration.set(&pair.key, &pair.value))
    });
    let admin = context.connect().await?.admin();
    let mut keys = args.set.iter().map(|pair| &pair.key).chain(&args.unset);
    let (answers, mut warnings) = match keys.any(|key| affects_records(key)) {
        true => alter_with_preview(&admin, alterations.collect(), &args).await?,
        false => (admin.alter_topics(alterations.collect(), args.dry_run).await?, Warnings::default()),
    };
    if !args.dry_run && answers.iter().any(|(_, result)| result.is_ok()) {
        warn_of_outdated_nodes(&admin).await;
    }

    let mut tally = Tally::default();
    let mut topics = Vec::new();
    for (name, answer) in answers {
        let (changes, error) = match tally.take(answer) {
            Ok(changes) => (changes, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let changes = changes
            .into_iter()
            .map(|change| ChangeDocument { key: change.key, before: change.before, after: change.after })
            .collect();
        topics.push(TopicDocument { warnings: warnings.take(&name), name, changes, error });
    }
    let document = Document { dry_run: args.dry_run, topics };
    if context.json {
        context.print_json(&document)?;
    } else {
        let mut table = Table::new(&["topic", "config", "before", "after"]);
        for topic in document.topics {
            for change in topic.changes {
                table.row([topic.name.clone(), change.key, change.before, change.after]);
            }
        }
        context.print_table(&table)?;
    }
    tally.finish("topics", "altered")
}

/// Previews the alterations, and applies the valid ones unless the user cancels after the warnings.
async fn alter_with_preview(
    admin: &Admin,
    alterations: Vec<TopicAlteration>,
    args: &Args,
) -> Result<(Each<Vec<ConfigChange>>, Warnings), Failure> {
    let mut results = admin.alter_topics(alterations.clone(), true).await?;
    let mut valid = Vec::new();
    let mut previews = Vec::new();
    for (alteration, (name, result)) in alterations.into_iter().zip(&results) {
        if let Ok(changes) = result {
            valid.push(alteration);
            previews.push((name.as_str(), changes.as_slice()));
        }
    }

    let names: Vec<&str> = previews.iter().map(|(name, _)| *name).collect();
    let described = guard::describe(admin, &names).await;
    let planned = previews.iter().map(|(name, changes)| guard::Planned {
        name,
        topic: described.get(*name),
        changes,
        omitted: Vec::new(),
        adds_partitions: false,
    });
    let planned: Vec<_> = planned.collect();
    let warnings = guard::judge(admin, &planned).await;
    warnings
        .confirm(admin, &planned, "change the settings despite these warnings", args.yes || args.dry_run)
        .await?;

    if !args.dry_run && !valid.is_empty() {
        let applied = admin.alter_topics(valid, false).await?;
        for (slot, result) in results.iter_mut().filter(|(_, preview)| preview.is_ok()).zip(applied) {
            *slot = result;
        }
    }
    Ok((results, warnings))
}
