//! `caudal queue list`.

use serde::Serialize;

use super::document::{Forwarding, Summary};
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

/// The columns of delayed delivery appear only if a queue uses it.
fn table(queues: &[Summary]) -> Table {
    let mut columns = Summary::COLUMNS.to_vec();
    let mut numbers = vec![3, 4, 5, 6, 7, 8];
    if queues.iter().any(|queue| queue.forwarding.is_some()) {
        columns.extend(Forwarding::COLUMNS);
        numbers.extend([10, 11]);
    }
    let mut table = Table::new(&columns).right(&numbers);
    for queue in queues {
        let mut cells = queue.cells().to_vec();
        cells.extend(queue.forwarding.iter().flat_map(Forwarding::cells));
        cells.resize(columns.len(), "-".to_owned());
        table.row(cells);
    }
    table
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let (mut list, dead_letters) = admin.list_queues_with_dead_letters().await?;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    let mut queues = Vec::new();
    for listed in list.queues.iter().filter(|listed| matches(pattern, &listed.queue.name)) {
        let mut summary = Summary::new(listed, dead_letters.get(&listed.queue.name).copied());
        list.errors.extend(summary.add_forwarding(&admin, &listed.queue).await.err());
        queues.push(summary);
    }
    let document = Document { queues, errors: list.errors.iter().map(ErrorDocument::new).collect() };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document.queues))?;
    }
    let Some(error) = list.errors.first() else { return Ok(()) };
    let code = if document.queues.is_empty() { code_of(error) } else { Code::Partly };
    Err(Failure::new(code, format!("the list may be incomplete: {error}")))
}
