//! `caudal topic apply`.

mod acls;
mod execute;
mod plan;
mod queues;
mod report;

use std::path::PathBuf;

use caudal_client::{Admin, Error, ErrorKind};

use self::acls::AclPlan;
use self::plan::TopicPlan;
use self::queues::QueuePlan;
use self::report::{Item, Kind, StepErrors};
use super::file::{Errors, TopicFile};
use super::guard::{self, Warnings};
use crate::cluster::outdated::{confirm_revocation, warn_of_outdated_nodes};
use crate::concurrency::{CONCURRENT_REQUESTS_MAX, concurrently};
use crate::context::{Context, print};
use crate::failure::Failure;

const EXAMPLES: &str = "Examples:
  caudal topic apply topics.toml
  caudal topic apply topics.toml --check

A file has one table for each topic, queue or group of ACLs:
  [[topic]]
  name = \"orders\"
  partitions = 6
  retention.ms = \"30d\"

  [[queue]]
  name = \"billing\"
  topics = [\"orders\"]
  max-attempts = 10

  [[acl]]
  user = \"shop\"
  allow = [\"produce\"]
  topics = [\"orders\"]";

/// Create and change topics, queues and ACLs so that they match a TOML file
///
/// A setting that the file omits is reset to its default, and a user that it names keeps only the declared ACLs. No topic or queue is
/// deleted. Topics, queues and users that the file omits are not changed.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// The file, or - for standard input; `caudal topic export` writes one
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Show the plan without applying it
    #[arg(long)]
    dry_run: bool,
    /// As --dry-run, but exit with 1 if anything differs from the file
    #[arg(long, conflicts_with = "yes")]
    check: bool,
    /// Do not ask for confirmation of steps that delete records, move keys, weaken validation, give up jobs or remove ACLs
    #[arg(long)]
    yes: bool,
}

/// The valid steps that make the cluster match a file.
struct Plan<'a> {
    file: &'a TopicFile,
    topics: Vec<TopicPlan<'a>>,
    queues: Vec<QueuePlan<'a>>,
    acls: Vec<AclPlan>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let file = TopicFile::read(&args.file)?;
    let admin = context.connect().await?.admin();
    let plan = Plan::create(&admin, &file).await?;
    let dry_run = args.dry_run || args.check;

    let mut items = plan.items();
    if !context.json {
        report::print_plan(context, &items)?;
    }
    review(context, &admin, &plan, &mut items, !dry_run && !args.yes).await?;

    let errors = if dry_run { StepErrors::new() } else { plan.execute(&admin).await };
    let done = items.iter().filter(|item| !dry_run && item.differs() && !errors.contains_key(&item.id()));
    let applied = report::count(done);
    let mut confirmed = Ok(());
    if !dry_run && errors.is_empty() && plan.acls.iter().any(AclPlan::revokes) {
        confirmed = confirm_revocation(&admin).await;
    } else if applied.is_some() {
        warn_of_outdated_nodes(&admin).await;
    }

    if context.json {
        report::print_json(context, &mut items, &errors, dry_run)?;
    } else if let Some(applied) = applied {
        print(format!("applied the plan to {applied}\n").as_bytes())?;
    }
    if let Some(differing) = report::count(items.iter().filter(|item| args.check && item.differs())) {
        return Err(Failure::refused(format!("the cluster differs from the file in {differing}")));
    }
    report::finish(&items, &errors).and(confirmed)
}

/// Completes the warnings of the items and prints them. If `may_ask`, a step that destroys something needs confirmation.
async fn review(
    context: &Context,
    admin: &Admin,
    plan: &Plan<'_>,
    items: &mut [Item],
    may_ask: bool,
) -> Result<(), Failure> {
    let planned = plan.topics.iter().filter(|plan| plan.current.is_some()).map(|plan| guard::Planned {
        name: &plan.declared.name,
        topic: plan.current.as_ref(),
        changes: &plan.changes,
        omitted: plan.alteration().unset,
        adds_partitions: plan.grows_from().is_some(),
    });
    let planned: Vec<_> = planned.collect();
    let mut of_topics = guard::judge(admin, &planned).await;
    let asks = may_ask && (!of_topics.is_empty() || items.iter().any(|item| !item.warnings.is_empty()));
    warn_of_single_replicas(admin, &plan.topics, &mut of_topics).await;

    let mut all = Warnings::default();
    for item in items {
        if item.kind == Kind::Topic {
            item.warnings = of_topics.take(&item.name);
        }
        all.add(&item.name, item.warnings.clone());
    }
    if asks || !context.quiet {
        all.print();
    }

    if asks {
        let names: Vec<&str> = plan.file.topics.iter().map(|topic| topic.name.as_str()).collect();
        guard::ask(admin, &names, "apply this plan despite these warnings").await?;
        of_topics.check_losses(admin, &planned).await?;
    }
    Ok(())
}

/// A file that was written for a single broker can carry its replication factor into production.
async fn warn_of_single_replicas(admin: &Admin, plans: &[TopicPlan<'_>], warnings: &mut Warnings) {
    let is_single = |plan: &&TopicPlan<'_>| {
        plan.current.is_none() && plan.declared.replicas.is_some() && plan.replicas == 1
    };
    let names: Vec<&str> = plans.iter().filter(is_single).map(|plan| plan.declared.name.as_str()).collect();
    if names.is_empty() || !admin.describe_cluster().await.is_ok_and(|cluster| cluster.nodes.len() >= 3) {
        return;
    }

    for name in names {
        let warning = format!(
            "topic {name} gets one replica, so it is lost with its broker's disk: remove replicas = 1 to get three"
        );
        warnings.add(name, [warning]);
    }
}

impl<'a> Plan<'a> {
    /// Fails with all errors if any step is invalid.
    async fn create(admin: &Admin, file: &'a TopicFile) -> Result<Plan<'a>, Failure> {
        let all = admin.list_topics(true).await?;
        let annotations = admin.topic_annotations().await?;
        let existing = all.iter().map(|topic| topic.name.as_str()).collect();

        let mut errors = Errors::new(file);
        let topics = plan::create(admin, file, &all, &annotations, &mut errors).await?;
        let queues = queues::plan(admin, file, &existing, &annotations, &mut errors).await;
        let acls = acls::plan(admin, file, &mut errors).await;
        errors.finish()?;
        Ok(Plan { file, topics, queues, acls })
    }

    fn items(&self) -> Vec<Item> {
        let topics = self.topics.iter().map(TopicPlan::item);
        topics
            .chain(self.queues.iter().map(QueuePlan::item))
            .chain(self.acls.iter().map(AclPlan::item))
            .collect()
    }

    /// Queues need their topics, and the ACLs come last because they can revoke the caller's own permissions. An error stops
    /// the queues that have not begun and the ACLs, which then fail with it.
    async fn execute(&self, admin: &Admin) -> StepErrors {
        let failed = execute::run(admin, &self.topics).await;
        let mut errors: StepErrors =
            failed.into_iter().map(|(name, error)| ((Kind::Topic, name), error)).collect();
        self.forget_done_by_others(admin, &mut errors).await;

        let differing: Vec<_> = self.queues.iter().filter(|plan| plan.item().differs()).collect();
        let independent = differing.chunk_by(|one, next| !one.is_ordered() && !next.is_ordered());
        for plans in independent.flat_map(|plans| plans.chunks(CONCURRENT_REQUESTS_MAX)) {
            if let Some(error) = errors.values().next().cloned() {
                errors.extend(plans.iter().map(|plan| (plan.item().id(), error.clone())));
                continue;
            }

            let results = concurrently(plans.iter().map(|plan| plan.execute(admin))).await;
            for (plan, result) in plans.iter().zip(results) {
                errors.extend(result.err().map(|error| (plan.item().id(), error)));
            }
            self.forget_done_by_others(admin, &mut errors).await;
        }

        let error = match errors.values().next() {
            Some(error) => Some(error.clone()),
            None => acls::execute(admin, &self.acls).await.err(),
        };
        for item in self.acls.iter().map(AclPlan::item).filter(Item::differs) {
            errors.extend(error.clone().map(|error| (item.id(), error)));
        }
        errors
    }

    /// A step is rejected if a concurrent run has just taken it. That is no error if its item now matches the file.
    async fn forget_done_by_others(&self, admin: &Admin, errors: &mut StepErrors) {
        let is_conflict = |error: &Error| matches!(error.kind(), ErrorKind::Exists | ErrorKind::Invalid);
        if !errors.values().any(is_conflict) {
            return;
        }

        let items = Plan::create(admin, self.file).await.map(|plan| plan.items()).unwrap_or_default();
        for item in items {
            if !item.differs() && errors.get(&item.id()).is_some_and(is_conflict) {
                errors.remove(&item.id());
            }
        }
    }
}
