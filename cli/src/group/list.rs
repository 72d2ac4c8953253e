//! `caudal group list`.

use caudal_client::Admin;
use caudal_client::administration::groups::GroupList;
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
  caudal group list --topic orders
  caudal group list --output json";

/// List consumer groups
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only matching names (* matches any text, ? matches one character)
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
    /// List only the groups that subscribe to this topic or have committed offsets in it; can be repeated
    #[arg(short, long = "topic", value_name = "TOPIC", value_delimiter = ',')]
    topics: Vec<String>,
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
    let admin = context.connect().await?.admin();
    let list = if args.topics.is_empty() {
        admin.list_groups().await?
    } else {
        reading(&admin, &args.topics).await?
    };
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

async fn reading(admin: &Admin, topics: &[String]) -> Result<GroupList, Failure> {
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    // A mistyped name must not look like a topic that nobody reads.
    for (_, described) in admin.describe_topics(&topics).await? {
        described?;
    }

    let found = admin.groups_reading(&topics).await?;
    let mut list = GroupList::default();
    list.groups = found.groups.into_iter().map(|group| group.summary).collect();
    list.errors = found.errors;
    Ok(list)
}
