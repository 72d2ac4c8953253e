//! `caudal queue list`.

use serde::Serialize;

use super::document::Summary;
use crate::context::Context;
use crate::failure::{Code, Failure, code_of};
use crate::glob::matches;
use crate::table::Table;
use crate::tally::ErrorDocument;

const EXAMPLES: &str = "Examples:
  caudal queue list
  caudal queue list 'job*' --json";

/// List queues and share groups with their lag
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only matching names (* matches any text, ? matches one character)
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
}

#[derive(Serialize)]
struct Document {
    queues: Vec<Summary>,
    errors: Vec<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let (list, dead_letters) = context.connect().await?.admin().list_queues_with_dead_letters().await?;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    let queues = list.queues.iter().filter(|listed| matches(pattern, &listed.queue.name));
    let queues = queues.map(|listed| Summary::new(listed, dead_letters.get(&listed.queue.name).copied()));
    let document =
        Document { queues: queues.collect(), errors: list.errors.iter().map(ErrorDocument::new).collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        let mut table = Table::new(&Summary::COLUMNS).right(&[3, 4, 5, 6, 7, 8]);
        document.queues.iter().for_each(|queue| table.row(queue.cells()));
        context.print_table(&table)?;
    }
    let Some(error) = list.errors.first() else { return Ok(()) };
    let code = if document.queues.is_empty() { code_of(error) } else { Code::Partly };
    Err(Failure::new(code, format!("the list may be incomplete: {error}")))
}
