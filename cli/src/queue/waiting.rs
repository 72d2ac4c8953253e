//! `caudal queue waiting`.

use caudal_client::administration::queues::WaitingJob;
use serde::Serialize;

use super::dead_letters::shortened;
use super::document::or_dash;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::table::Table;
use crate::values::show_time;

const EXAMPLES: &str = "Examples:
  caudal queue waiting jobs
  caudal queue waiting jobs -n 1000 --json";

/// The characters of a value that the table shows.
const VALUE_CHARS: usize = 60;

/// Show the delayed jobs that wait for their time, the earliest first
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
    /// Show at most this many, up to 1000
    #[arg(short = 'n', long = "count", value_name = "N", default_value_t = 100)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    count: u32,
}

#[derive(Serialize)]
struct Document<'a> {
    name: &'a str,
    jobs: Vec<Job<'a>>,
    has_more: bool,
    partial_reason: Option<&'a str>,
}

#[derive(Serialize)]
struct Job<'a> {
    due_ms: i64,
    source: &'a str,
    key_preview: Option<String>,
    value_preview: Option<String>,
}

fn job(job: &WaitingJob) -> Job<'_> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Job {
        due_ms: job.due_ms,
        source: &job.source,
        key_preview: job.key_preview.as_deref().map(text),
        value_preview: job.value_preview.as_deref().map(text),
    }
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let waiting = context.connect().await?.admin().waiting_jobs(&args.name, args.count).await?;
    if context.json {
        context.print_json(&Document {
            name: &args.name,
            jobs: waiting.jobs.iter().map(job).collect(),
            has_more: waiting.has_more,
            partial_reason: waiting.partial_reason.as_deref(),
        })?;
    } else {
        let mut table = Table::new(&["due", "record", "key", "value"]);
        for job in &waiting.jobs {
            let key = shortened(job.key_preview.as_deref().unwrap_or_default());
            table.row([show_time(job.due_ms), job.source.clone(), or_dash(key), or_dash(beginning(job))]);
        }
        context.print_table(&table)?;
        if waiting.has_more {
            context.note("more jobs are due later: `caudal queue describe` counts them");
        }
    }
    match &waiting.partial_reason {
        Some(reason) => Err(Failure::new(
            Code::Partly,
            format!("the list is partial, and may lack earlier jobs: {reason}"),
        )),
        None => Ok(()),
    }
}

fn beginning(job: &WaitingJob) -> String {
    let text = String::from_utf8_lossy(job.value_preview.as_deref().unwrap_or_default());
    let is_cut = text.chars().count() > VALUE_CHARS;
    text.chars().take(VALUE_CHARS).chain(is_cut.then_some('…')).collect()
}
