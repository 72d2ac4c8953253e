//! `caudal cluster balancer`.

mod preview;
mod set;
mod status;

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::BalancerChange;
use clap::Subcommand;

pub(super) use self::status::Progress;
use super::change::say;
use crate::context::Context;
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal cluster balancer status
  caudal cluster balancer pause
  caudal cluster balancer resume";

/// Inspect and control automatic repair and balancing
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show what is moving, what waits and why, and how much remains
    #[command(after_help = EXAMPLES)]
    Status,
    Set(set::Args),
    /// Start no more automatic moves, except to remove a broker; running moves finish
    #[command(after_help = EXAMPLES)]
    Pause {
        /// Has no effect: this command does not ask for confirmation
        #[arg(long = "yes")]
        _yes: bool,
    },
    /// Continue after a pause
    #[command(after_help = EXAMPLES)]
    Resume,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    match args.command {
        Command::Status => status::run(context).await,
        Command::Set(args) => set::run(context, args).await,
        Command::Pause { .. } => set_paused(context, true).await,
        Command::Resume => set_paused(context, false).await,
    }
}

async fn set_paused(context: &Context, paused: bool) -> Result<(), Failure> {
    let (admin, mut change) = (context.connect().await?.admin(), BalancerChange::default());
    change.paused = Some(paused);
    admin.configure_balancer(&change, RunMode::Apply).await?;
    let done = match paused {
        true => {
            "the balancer is paused: running moves and removals finish, but nothing is repaired or balanced"
        }
        false => "the balancer is running",
    };
    say(context, false, done.to_owned())
}
