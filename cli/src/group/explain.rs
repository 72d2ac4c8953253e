//! `caudal group explain`.

use serde::Serialize;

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
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let explained = context.connect().await?.admin().explain_group(&args.name).await?;
    if context.json {
        return context.print_json(&Document {
            name: args.name,
            cause: explained.cause,
            text: explained.text,
        });
    }
    // It contains names of members and topics that other users have chosen.
    print(format!("{}\n", one_line(&explained.text)).as_bytes())
}
