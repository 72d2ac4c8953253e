//! `caudal migrate acls`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use caudal_transfer::migrate::{AclPlan, Loss};
use serde::Serialize;

use crate::access::{self, RuleDocument};
use crate::context::{Context, print, tell};
use crate::counted::counted;
use crate::escape::escaped;
use crate::failure::{Code, Failure};
use crate::values::{SubjectName, UserRules};

const EXAMPLES: &str = "Examples:
  caudal migrate acls --from kafka-1:9093 --source-config client.properties --dry-run
  caudal migrate acls --from kafka-1:9093 --source-config client.properties";

const NOT_COPIED: &str = "passwords, super.users and allow.everyone.if.no.acl.found are not copied, and later revocations \
                          on the source are not followed";

/// Add the source's ACLs, and create their users without passwords
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct Args {
    /// Bootstrap brokers of the source: Kafka 2.1 or later, or a Kafka-compatible broker
    #[arg(long, value_name = "HOST:PORT[,…]", value_delimiter = ',', required = true)]
    from: Vec<String>,
    /// Kafka properties file with the source's TLS and SASL settings
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// List what would be added and what cannot be, without changing anything
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Document<'a> {
    dry_run: bool,
    applied: bool,
    users: &'a BTreeSet<String>,
    certificate_subjects: &'a BTreeSet<String>,
    added: Vec<RuleDocument>,
    present: usize,
    skipped: Vec<Skipped<'a>>,
    warnings: &'a [String],
}

#[derive(Serialize)]
struct Skipped<'a> {
    acl: &'a str,
    reason: &'a str,
    loss: &'static str,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let properties = args.source_config.as_deref();
    let check_rules = |text: &str| UserRules::parse(text).map(drop);
    let mut plan = AclPlan::read(&args.from, properties, &admin, SubjectName::parse, check_rules).await?;
    plan.warnings.push(NOT_COPIED.to_owned());
    let applied = !args.dry_run && plan.check().is_ok();
    if applied {
        plan.apply(&admin).await?;
    }
    let skipped = plan.skipped.iter().map(|it| Skipped {
        acl: &it.acl,
        reason: it.reason,
        loss: match it.loss {
            Loss::Nothing => "nothing",
            Loss::Grant => "grant",
            Loss::Denial => "denial",
        },
    });
    if context.json {
        context.print_json(&Document {
            dry_run: args.dry_run,
            applied,
            users: &plan.new_users,
            certificate_subjects: &plan.new_subjects,
            added: plan.added.iter().cloned().map(RuleDocument::from).collect(),
            present: plan.present,
            skipped: skipped.collect(),
            warnings: &plan.warnings,
        })?;
    } else {
        print(text(&plan, applied).as_bytes())?;
        plan.warnings.iter().for_each(|warning| tell(&format!("warning: {warning}")));
    }
    plan.check()?;
    match plan.count(Loss::Grant) {
        0 => Ok(()),
        count => Err(Failure::new(
            Code::Partly,
            format!(
                "{} cannot be copied: use `caudal access allow` where clients need them",
                counted(count as u64, "grant")
            ),
        )),
    }
}

fn text(plan: &AclPlan, applied: bool) -> String {
    let users = plan.new_users.union(&plan.new_subjects).map(|name| match plan.new_subjects.contains(name) {
        true => format!("user {name:?} logs in with a certificate that has this subject"),
        false => format!("user {name:?} needs a password, or a rule for its certificate"),
    });
    let skipped = plan.skipped.iter().map(|it| format!("skipped {}: {}", it.acl, it.reason));
    let summary = format!(
        "{} {} and {}; {} already present, {} skipped",
        if applied { "added" } else { "would add" },
        counted(plan.added.len() as u64, "ACL"),
        counted(plan.new_users.len() as u64, "user"),
        plan.present,
        plan.skipped.len(),
    );
    let changes = plan.added.iter().map(access::command).chain(users);
    let can_apply = plan.check().is_ok();
    let is_possible = |_: &String| can_apply;
    let lines = changes.filter(is_possible).chain(skipped).chain(Some(summary).filter(is_possible));
    lines.map(|line| escaped(&line) + "\n").collect()
}
