//! `caudal topic apply`.

mod execute;
mod plan;

use std::collections::BTreeMap;
use std::path::PathBuf;

use caudal_client::{Admin, Error, ErrorKind};
use caudal_display::units::with_unit;
use serde::Serialize;

use self::plan::TopicPlan;
use super::file::TopicFile;
use super::guard::{self, Warnings};
use crate::cluster::outdated::warn_of_outdated_nodes;
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure, code_of, one_line};
use crate::table::Table;
use crate::tally::ErrorDocument;

const EXAMPLES: &str = "Examples:
  caudal topic apply topics.toml
  caudal topic apply topics.toml --check

A file has one table for each topic:
  [[topic]]
  name = \"orders\"
  partitions = 6
  retention.ms = \"30d\"";

/// Create and change topics so that they match a TOML file
///
/// A setting that the file omits is reset to its default. No topic is deleted, and topics that the file omits are not changed.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The file, or - for standard input; `caudal topic export` writes one
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Show the plan without applying it
    #[arg(long)]
    dry_run: bool,
    /// As --dry-run, but exit with 1 if any topic differs from the file
    #[arg(long, conflicts_with = "yes")]
    check: bool,
    /// Do not ask for confirmation of steps that delete records, move keys or weaken validation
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
    action: &'static str,
    steps: Vec<Step>,
    warnings: Vec<String>,
    error: Option<ErrorDocument>,
}

#[derive(Serialize)]
struct Step {
    action: &'static str,
    key: String,
    before: Option<String>,
    after: String,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let file = TopicFile::read(&args.file)?;
    let admin = context.connect().await?.admin();
    let plans = plan::create(&admin, &file).await?;
    let differing = plans.iter().filter(|plan| plan.differs()).count();
    let dry_run = args.dry_run || args.check;

    if !context.json {
        print_plan(context, &plans)?;
    }
    let mut warnings = judge(&admin, &plans).await;
    let asks = !dry_run && !args.yes && !warnings.is_empty();
    if asks || !context.quiet {
        warnings.print();
    }
    if asks {
        let names: Vec<&str> = file.topics.iter().map(|topic| topic.name.as_str()).collect();
        guard::ask(&admin, &names, "apply this plan despite these warnings").await?;
    }

    let mut errors = BTreeMap::new();
    if !dry_run && differing > 0 {
        errors = execute::run(&admin, &plans).await;
        forget_done_by_others(&admin, &file, &mut errors).await;
        if errors.len() < differing {
            warn_of_outdated_nodes(&admin).await;
        }
    }

    if context.json {
        let topics = plans.iter().map(|plan| document(plan, &mut warnings, &errors)).collect();
        context.print_json(&Document { dry_run, topics })?;
    } else if !dry_run && errors.len() < differing {
        print(format!("applied the plan to {}\n", topics(differing - errors.len())).as_bytes())?;
    }
    if args.check && differing > 0 {
        return Err(Failure::refused(format!("the cluster differs from the file in {}", topics(differing))));
    }
    finish(&errors, differing)
}

/// A step is rejected if a concurrent run has just taken it. That is no error if the topic now matches the file.
async fn forget_done_by_others(admin: &Admin, file: &TopicFile, errors: &mut BTreeMap<String, Error>) {
    let is_conflict = |error: &Error| matches!(error.kind(), ErrorKind::Exists | ErrorKind::Invalid);
    if !errors.values().any(is_conflict) {
        return;
    }
    for plan in plan::create(admin, file).await.unwrap_or_default() {
        if !plan.differs() && errors.get(&plan.declared.name).is_some_and(is_conflict) {
            errors.remove(&plan.declared.name);
        }
    }
}

async fn judge(admin: &Admin, plans: &[TopicPlan<'_>]) -> Warnings {
    let planned = plans.iter().filter(|plan| plan.current.is_some()).map(|plan| guard::Planned {
        name: &plan.declared.name,
        topic: plan.current.as_ref(),
        changes: &plan.changes,
        omitted: plan.alteration().unset,
        adds_partitions: plan.grows_from().is_some(),
    });
    guard::judge(admin, planned.collect()).await
}

fn steps(plan: &TopicPlan<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    if plan.current.is_none() {
        let mut values = vec![
            ("partitions".to_owned(), plan.partitions.to_string()),
            ("replicas".to_owned(), plan.replicas.to_string()),
        ];
        values.extend(plan.declared.new_topic().configs);
        for (key, after) in values {
            steps.push(Step { action: "create", key, before: None, after });
        }
    }
    for change in &plan.changes {
        steps.push(Step {
            action: if plan.declared.settings.contains_key(&change.key) { "set" } else { "unset" },
            key: change.key.clone(),
            before: Some(change.before.clone()),
            after: change.after.clone(),
        });
    }
    if let Some(from) = plan.grows_from() {
        steps.push(Step {
            action: "add-partitions",
            key: "partitions".to_owned(),
            before: Some(from.to_string()),
            after: plan.partitions.to_string(),
        });
    }
    steps
}

fn action(plan: &TopicPlan<'_>) -> &'static str {
    match plan.current {
        None => "create",
        Some(_) if plan.differs() => "change",
        Some(_) => "none",
    }
}

fn document(
    plan: &TopicPlan<'_>,
    warnings: &mut Warnings,
    errors: &BTreeMap<String, Error>,
) -> TopicDocument {
    let name = &plan.declared.name;
    TopicDocument {
        name: name.clone(),
        action: action(plan),
        steps: steps(plan),
        warnings: warnings.take(name),
        error: errors.get(name).map(ErrorDocument::new),
    }
}

fn print_plan(context: &Context, plans: &[TopicPlan<'_>]) -> Result<(), Failure> {
    if plans.iter().any(TopicPlan::differs) {
        let mut table = Table::new(&["topic", "action", "key", "before", "after"]);
        for plan in plans {
            for Step { action, key, before, after } in steps(plan) {
                let shown =
                    |value: &str| if value.is_empty() { "-".to_owned() } else { with_unit(&key, value) };
                let before = shown(&before.unwrap_or_default());
                let after = shown(&after);
                table.row([plan.declared.name.clone(), action.to_owned(), key, before, after]);
            }
        }
        context.print_table(&table)?;
    }

    let count = |wanted: &str| plans.iter().filter(|plan| action(plan) == wanted).count();
    let summary = format!(
        "plan: {} to create, {} to change, {} unchanged\n",
        count("create"),
        count("change"),
        count("none")
    );
    print(summary.as_bytes())
}

/// Prints each error once, with the topics that it has stopped.
fn finish(errors: &BTreeMap<String, Error>, differing: usize) -> Result<(), Failure> {
    let Some(first) = errors.values().next() else { return Ok(()) };
    let mut by_message: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, error) in errors {
        by_message.entry(one_line(&error.to_string())).or_default().push(name);
    }
    for (message, names) in by_message {
        let others = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
        tell(&format!("error: topic {}{others}: {message}", names[0]));
    }

    let code = if errors.len() < differing { Code::Partly } else { code_of(first) };
    let message = format!(
        "{} of {} may still differ from the file: run the command again",
        errors.len(),
        topics(differing)
    );
    Err(Failure::new(code, message))
}

fn topics(count: usize) -> String {
    counted(count as u64, "topic")
}
