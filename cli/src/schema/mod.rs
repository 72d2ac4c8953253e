//! `caudal schema`: list, show, register, check, compatibility, mode, delete.

mod change;
pub(crate) mod lookup;
mod read;
pub(crate) mod register;

use clap::Subcommand;

use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal schema register orders-value order.avsc
  caudal schema register refunds-value refund.proto --reference money.proto=money@1
  caudal schema check orders-value order-new.avsc
  caudal schema list 'orders*'
  caudal schema show orders-value@1
  caudal schema compatibility orders-value --set full
  caudal schema mode orders-value --set readonly
  caudal schema delete orders-value@1";

/// Manage Avro, Protobuf and JSON schemas in the built-in registry
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List subjects with their latest version
    #[command(alias = "ls", after_help = EXAMPLES)]
    List(read::ListArgs),
    /// Print a schema
    #[command(aliases = ["get", "describe"], after_help = EXAMPLES)]
    Show(read::ShowArgs),
    /// Add a version to a subject, unless it already has this schema
    #[command(alias = "create", after_help = EXAMPLES)]
    Register(register::Args),
    /// Check that a schema is valid and compatible, without registering it
    #[command(after_help = EXAMPLES)]
    Check(register::CheckArgs),
    /// Show or set which changes a subject allows
    #[command(after_help = EXAMPLES)]
    Compatibility(change::LevelArgs),
    /// Show or set whether a subject accepts changes
    #[command(after_help = EXAMPLES)]
    Mode(change::ModeArgs),
    /// Delete a subject or one version; its records stay readable unless the deletion is permanent
    #[command(after_help = EXAMPLES)]
    Delete(change::DeleteArgs),
}

/// Runs one of the subcommands.
pub(crate) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let client = context.connect().await?;
    let registry = &client.schemas();
    match args.command {
        Command::List(args) => read::list(context, registry, args).await,
        Command::Show(args) => read::show(context, registry, args).await,
        Command::Register(args) => register::register(context, registry, args).await,
        Command::Check(args) => register::check(context, registry, &args).await,
        Command::Compatibility(args) => change::level(context, registry, args).await,
        Command::Mode(args) => change::mode(context, registry, args).await,
        Command::Delete(args) => change::delete(context, &client, args).await,
    }
}
