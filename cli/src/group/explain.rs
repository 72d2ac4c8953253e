//! `caudal group explain`.

use serde::Serialize;

use super::partition::without_commit;
use crate::context::{Context, print};
use crate::failure::{Failure, one_line};

const EXAMPLES: &str = "Examples:
  caudal group explain billing
  caudal group explain billing --output json";

/// Explain a consumer group's state and the cause of its lag
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The group
    #[arg(value_name = "GROUP")]
    name: String,
}

#[derive(Serialize)]
struct Document {
    name: String,
    cause: String,
    text: String,
    partitions_without_commit: usize,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let explained = admin.explain_group(&args.name).await?;
    if context.json {
        let partitions_without_commit = without_commit(&admin.describe_group(&args.name).await?.partitions);
        return context.print_json(&Document {
            name: args.name,
            cause: explained.cause,
            text: explained.text,
            partitions_without_commit,
        });
    }
    // It contains names of members and topics that other users have chosen.
    print(format!("{}\n", one_line(&explained.text)).as_bytes())
}
