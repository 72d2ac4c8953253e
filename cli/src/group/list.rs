//! `caudal group list`.

use serde::Serialize;

use super::words;
use crate::context::{Context, tell};
use crate::failure::{Code, Failure, code_of, one_line};
use crate::glob::matches;
use crate::table::Table;
use crate::tally::ErrorDocument;

const EXAMPLES: &str = "Examples:
  caudal group list
  caudal group list 'bill*'
  caudal group list --output json";

/// List consumer groups
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only matching names (* matches any text, ? matches one character)
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
}

#[derive(Serialize)]
struct Document {
    groups: Vec<GroupDocument>,
    errors: Vec<ErrorDocument>,
}

#[derive(Serialize)]
struct GroupDocument {
    name: String,
    kind: &'static str,
    state: &'static str,
    members: u32,
    coordinator: i32,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let list = context.connect().await?.admin().list_groups().await?;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    let groups = list.groups.into_iter().filter(|group| matches(pattern, &group.name));
    let groups = groups.map(|group| GroupDocument {
        name: group.name,
        kind: words::kind(group.kind),
        state: words::state(group.state),
        members: group.members,
        coordinator: group.coordinator,
    });
    let errors = list.errors.iter().map(ErrorDocument::new);
    let document = Document { groups: groups.collect(), errors: errors.collect() };
    let some = !document.groups.is_empty();
    if context.json {
        context.print_json(&document)?;
    } else {
        let mut table = Table::new(&["group", "kind", "state", "members", "coordinator"]).right(&[3, 4]);
        for group in document.groups {
            let (members, coordinator) = (group.members.to_string(), group.coordinator.to_string());
            table.row([group.name, group.kind.to_owned(), group.state.to_owned(), members, coordinator]);
        }
        context.print_table(&table)?;
    }
    let Some(first) = list.errors.first() else { return Ok(()) };
    for error in &list.errors {
        tell(&format!("error: {}", one_line(&error.to_string())));
    }
    let code = if some { Code::Partly } else { code_of(first) };
    Err(Failure::new(code, "the list may be incomplete because of the coordinator errors above; try again"))
}
