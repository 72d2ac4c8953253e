//! `caudal queue explain`.

use serde::Serialize;

use super::document::Finding;
use crate::context::{Context, print};
use crate::failure::{Failure, one_line};

const EXAMPLES: &str = "Examples:
  caudal queue explain jobs";

/// Explain a queue's state and the cause of its lag
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The queue
    #[arg(value_name = "QUEUE")]
    name: String,
}

#[derive(Serialize)]
struct Document {
    name: String,
    findings: Vec<Finding>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let description = context.connect().await?.admin().describe_queue(&args.name).await?;
    let findings: Vec<_> = description.findings.into_iter().map(Finding::new).collect();
    if context.json {
        return context.print_json(&Document { name: args.name, findings });
    }
    // The messages contain names that other users have chosen.
    findings.iter().try_for_each(|finding| print(format!("{}\n", one_line(&finding.message)).as_bytes()))
}
