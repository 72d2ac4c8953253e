//! `caudal cluster balancer set`.

use std::time::Duration;

use caudal_client::administration::RunMode;
use caudal_client::administration::cluster::{BalancerChange, BalancerMode, PinScope};
use clap::ArgGroup;
use serde::Serialize;

use super::preview::Preview;
use super::status::Settings;
use crate::cluster::rebalance::parse_rate;
use crate::confirm::{confirm, offer};
use crate::context::Context;
use crate::failure::Failure;
use crate::values::parse_duration;

const EXAMPLES: &str = "Examples:
  caudal cluster balancer set --mode full --dry-run
  caudal cluster balancer set --mode full --pin-existing --yes
  caudal cluster balancer set --dead-after 30m --rate 200MiB";

/// Change the balancer's settings; a higher mode first shows what would move
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("settings").required(true).multiple(true))]
pub(super) struct Args {
    /// manual: complete removals and replace wiped brokers; repair: also replace dead brokers; full: also balance
    #[arg(long, group = "settings", value_name = "MODE", value_parser = parse_mode)]
    mode: Option<BalancerMode>,
    /// How long a broker is down before its replicas are recreated elsewhere
    #[arg(long, group = "settings", value_name = "DURATION", value_parser = parse_duration)]
    dead_after: Option<Duration>,
    /// Maximum bytes per second that balancing copies to each broker
    #[arg(long, group = "settings", value_name = "SIZE", value_parser = parse_rate)]
    rate: Option<u64>,
    /// Pin all existing partitions first, so that only later ones are balanced
    #[arg(long)]
    pin_existing: bool,
    /// Show the effect without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

fn parse_mode(text: &str) -> Result<BalancerMode, &'static str> {
    let modes = [BalancerMode::Manual, BalancerMode::Repair, BalancerMode::Full];
    modes.into_iter().find(|mode| mode.name() == text).ok_or("expected manual, repair or full")
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    #[serde(flatten)]
    settings: Settings,
    /// Always `false`; scripts may read it.
    activates_format_level: bool,
    pins_existing: bool,
    #[serde(flatten)]
    preview: Preview,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let (admin, mut change) = (context.connect().await?.admin(), BalancerChange::default());
    (change.mode, change.dead_after, change.bytes_per_second) = (args.mode, args.dead_after, args.rate);
    let mut pins_existing = args.pin_existing;
    admin.configure_balancer(&change, RunMode::ValidateOnly).await?;
    let mut status = admin.balancer_status().await?;
    let raises_mode = args.mode > Some(status.mode);
    status.mode = args.mode.unwrap_or(status.mode);
    status.dead_after = args.dead_after.unwrap_or(status.dead_after);
    status.bytes_per_second = args.rate.unwrap_or(status.bytes_per_second);
    let mut preview = Preview::default();
    if raises_mode {
        preview = Preview::compute(&admin, &status, pins_existing).await?;
        preview.show(context, &status)?;
    }
    if args.dry_run {
        context.note("this is a dry run: nothing was changed");
    } else {
        if !args.yes
            && !preview.moves.is_empty()
            && offer("pin the existing partitions, so that they stay where they are")?
        {
            pins_existing = true;
            preview.moves.clear();
        }
        if raises_mode {
            confirm("change the balancer's settings", args.yes)?;
        }
        if pins_existing {
            admin.pin_partitions(PinScope::All).await?;
            context.note("pinned all existing partitions; see caudal cluster unpin");
        }
        admin.configure_balancer(&change, RunMode::Apply).await?;
    }
    let settings = Settings::of(&status);
    if !context.json {
        return context.print_table(&settings.table());
    }
    context.print_json(&Document {
        dry_run: args.dry_run,
        settings,
        activates_format_level: false,
        pins_existing,
        preview,
    })
}
