//! `caudal group delete`.

use caudal_client::administration::groups::DeletedGroup;
use caudal_client::administration::topics::Each;
use serde::Serialize;

use crate::confirm::confirm_unchanged;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};

const EXAMPLES: &str = "Examples:
  caudal group delete billing
  caudal group delete billing billing-2 --yes
  caudal group delete billing --dry-run";

/// Delete consumer groups and their committed offsets; the groups must have no members
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The groups
    #[arg(required = true, value_name = "GROUP")]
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
    groups: Vec<GroupDocument>,
}

#[derive(Serialize)]
struct GroupDocument {
    name: String,
    offsets: Option<u32>,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let names: Vec<&str> = args.names.iter().map(String::as_str).collect();
    if !args.dry_run && !args.yes {
        let plan = admin.delete_groups(&names, true).await?;
        // If none can be deleted, the errors below say why.
        if plan.iter().any(|(_, answer)| answer.is_ok()) {
            let current = async { Ok(question(&admin.delete_groups(&names, true).await?)) };
            confirm_unchanged(&question(&plan), question(&plan), current).await?;
        }
    }
    let answers = admin.delete_groups(&names, args.dry_run).await?;

    let mut tally = Tally::default();
    let groups = answers.into_iter().map(|(name, answer)| match tally.take(answer) {
        Ok(group) => GroupDocument { name, offsets: Some(group.offsets), error: None },
        Err(error) => GroupDocument { name, offsets: None, error: Some(error) },
    });
    let document = Document { dry_run: args.dry_run, groups: groups.collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    tally.finish("groups", "deleted")
}

fn question(plan: &Each<DeletedGroup>) -> String {
    let groups = plan.iter().filter_map(|(_, answer)| answer.as_ref().ok());
    let named: Vec<String> = groups
        .map(|group| format!("{} ({})", group.name, counted(u64::from(group.offsets), "committed offset")))
        .collect();
    format!("delete group {}", named.join(", "))
}

fn table(document: &Document) -> Table {
    let mut table = Table::new(&["group", "offsets", "status"]).right(&[1]);
    for group in &document.groups {
        let status = match &group.error {
            Some(error) => error.status(),
            None if document.dry_run => "would be deleted",
            None => "deleted",
        };
        let offsets = group.offsets.map_or("-".to_owned(), |n| n.to_string());
        table.row([group.name.clone(), offsets, status.to_owned()]);
    }
    table
}
