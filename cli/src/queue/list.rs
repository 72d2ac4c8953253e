//! `caudal queue list`.

use std::collections::{BTreeMap, BTreeSet};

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
    let delays: Vec<BTreeMap<_, _>> =
        queues.iter().map(|queue| queue.delay_cells().into_iter().collect()).collect();
    let mut further = Forwarding::COLUMNS.to_vec();
    further.retain(|column| delays.iter().any(|cells| cells.contains_key(column)));
    let columns = [&Summary::COLUMNS[..], &further].concat();
    let numbers: Vec<usize> = (3..columns.len()).filter(|at| columns[*at] != "forward-to").collect();

    let mut table = Table::new(&columns).right(&numbers);
    for (queue, mut delay_cells) in queues.iter().zip(delays) {
        let mut cells = queue.cells().to_vec();
        cells.extend(
            further.iter().map(|column| delay_cells.remove(column).unwrap_or_else(|| "-".to_owned())),
        );
        table.row(cells);
    }
    table
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let mut list = admin.list_queues(true).await?;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    // A timer is shown as a part of its queue.
    let with_delays = list.queues.iter().filter(|listed| listed.queue.has_delays());
    let with_delays: BTreeSet<String> = with_delays.map(|listed| listed.queue.name.clone()).collect();
    list.queues.retain(|listed| !listed.queue.timer_of().is_some_and(|queue| with_delays.contains(queue)));

    let matching = list.queues.iter().filter(|listed| matches(pattern, &listed.queue.name));
    let queues = matching.map(Summary::new).collect();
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
