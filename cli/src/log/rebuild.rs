//! `caudal cluster rebuild`: inspect, plan and apply. None of them connects to a broker.

mod summary;

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use caudal_broker::log::paths;
use caudal_broker::server::rebuild::{self, RebuildError};
use caudal_broker::state::{BrokerReport, PlanError, RebuildPlan};
use clap::Subcommand;
use serde::Serialize;

use crate::confirm::confirm;
use crate::context::Context;
use crate::counted::counted;
use crate::failure::Failure;
use crate::values::require_local;
use crate::{clock, private_file};

/// The largest report or plan that is read. A partition takes less than 200 bytes in either.
const FILE_BYTES_MAX: u64 = 256 << 20;

const EXAMPLES: &str = "Examples:
  caudal cluster rebuild inspect /var/lib/caudal --out node1.report
  caudal cluster rebuild plan node1.report node4.report --out rebuild.plan
  caudal cluster rebuild apply /var/lib/caudal --plan rebuild.plan";

/// Rebuild a cluster offline from its surviving brokers, after the control partition has lost its quorum; this can lose data
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Write a report about the data directory of a stopped broker
    #[command(after_help = EXAMPLES)]
    Inspect {
        /// The broker's data directory
        #[arg(value_name = "DIR")]
        data_dir: PathBuf,
        /// The report file to create
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// Merge the reports of all surviving brokers, and show what would be lost
    #[command(after_help = EXAMPLES)]
    Plan {
        /// One report for each surviving broker; all other brokers count as lost
        #[arg(value_name = "REPORT", required = true)]
        reports: Vec<PathBuf>,
        /// The plan file to create; without it, this is only a dry run
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Move the data directory of a stopped broker to the new cluster
    #[command(after_help = EXAMPLES)]
    Apply {
        /// The broker's data directory
        #[arg(value_name = "DIR")]
        data_dir: PathBuf,
        /// The plan file
        #[arg(long, value_name = "FILE")]
        plan: PathBuf,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Serialize)]
struct Inspected {
    cluster_id: String,
    node_id: i32,
    has_metadata: bool,
    replicas: usize,
}

#[derive(Serialize)]
struct Applied {
    cluster_id: String,
    node_id: i32,
    changed: bool,
}

pub(crate) fn run(context: &Context, args: Args) -> Result<(), Failure> {
    if let Step::Inspect { data_dir, .. } | Step::Apply { data_dir, .. } = &args.step {
        require_local("the data directory", data_dir)?;
    }
    match args.step {
        Step::Inspect { data_dir, out } => inspect(context, &data_dir, &out),
        Step::Plan { reports, out } => plan(context, &reports, out.as_deref()),
        Step::Apply { data_dir, plan, yes } => apply(context, &data_dir, &plan, yes),
    }
}

fn inspect(context: &Context, data_dir: &Path, out: &Path) -> Result<(), Failure> {
    check_owner(data_dir)?;
    let report = rebuild::inspect(data_dir, clock::wall_ms()).map_err(failure)?;
    write(out, &report.to_bytes())?;
    let replicas = report.logs.iter().filter(|log| !log.removed).count();
    let (cluster_id, node_id, has_metadata) = (report.cluster, report.node, report.control.is_some());
    if context.json {
        return context.print_json(&Inspected { cluster_id, node_id, has_metadata, replicas });
    }
    let metadata = if has_metadata { "the cluster metadata" } else { "no usable cluster metadata" };
    let replicas = counted(replicas as u64, "replica");
    context.note(&format!("wrote {}: node {node_id} has {replicas} and {metadata}", out.display()));
    Ok(())
}

fn plan(context: &Context, files: &[PathBuf], out: Option<&Path>) -> Result<(), Failure> {
    let reports: Result<Vec<_>, _> = files.iter().map(|file| read(file, BrokerReport::from_bytes)).collect();
    let (plan, effects) = RebuildPlan::new(&reports?).map_err(|error| Failure::refused(error.to_string()))?;
    out.map(|out| write(out, &plan.to_bytes())).transpose()?;
    summary::show(context, &plan, &effects)?;
    context.note(&match out {
        Some(out) => {
            format!("wrote {}: apply it on every surviving broker, and then start them", out.display())
        }
        None => "dry run: pass --out FILE to write the plan".to_owned(),
    });
    Ok(())
}

fn apply(context: &Context, data_dir: &Path, file: &Path, yes: bool) -> Result<(), Failure> {
    check_owner(data_dir)?;
    let plan = read(file, RebuildPlan::from_bytes)?;
    let mut applied = rebuild::apply(data_dir, &plan, true).map_err(failure)?;
    let (node, cluster) = (applied.node, &plan.new_cluster);
    if applied.changed {
        confirm(
            &format!("move node {node} permanently to the new cluster {cluster} and accept the data loss"),
            yes,
        )?;
        applied = rebuild::apply(data_dir, &plan, false).map_err(failure)?;
    }
    if context.json {
        return context.print_json(&Applied {
            cluster_id: plan.new_cluster,
            node_id: node.0,
            changed: applied.changed,
        });
    }
    let when = if applied.changed { "now" } else { "already" };
    context.note(&format!(
        "node {node} {when} belongs to cluster {cluster}; when all survivors do, start them and run \
         `caudal cluster recover --all --accept-loss`"
    ));
    Ok(())
}

/// The broker could not use files that another user has created in its directory.
fn check_owner(data_dir: &Path) -> Result<(), Failure> {
    match paths::identity_path(data_dir).metadata().map(|facts| facts.uid()) {
        Ok(owner) if owner != rustix::process::geteuid().as_raw() => Err(Failure::refused(format!(
            "the files in {} belong to user {owner}: run this command as that user",
            data_dir.display()
        ))),
        _ => Ok(()),
    }
}

fn failure(error: RebuildError) -> Failure {
    Failure::refused(error.to_string())
}

/// Reports and plans contain the users' SCRAM keys. They are text, so that they can also be copied through a terminal.
fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    private_file::create(path, &(STANDARD.encode(bytes) + "\n"))
}

fn read<T>(path: &Path, decode: fn(&[u8]) -> Result<T, PlanError>) -> Result<T, Failure> {
    let mut text = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut text));
    read.map_err(|error| Failure::io(&format!("cannot read {}", path.display()), error))?;
    // This drops line breaks, byte order marks and the zeros of UTF-16. A partial group at the end fails the checksum instead.
    text.retain(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(byte));
    text.truncate(text.len() / 4 * 4);
    let bytes = STANDARD.decode(text).unwrap_or_default();
    decode(&bytes).map_err(|error| Failure::refused(error.to_string()).about(path.display()))
}
