//! `caudal topic export`.

use caudal_client::{Admin, ErrorKind, Reason};

use super::file::queue::{self, DeclaredQueue};
use super::file::{self, write};
use crate::context::{Context, print, tell};
use crate::failure::Failure;
use crate::glob::matches;

const EXAMPLES: &str = "Examples:
  caudal topic export > topics.toml
  caudal topic export 'order*' payments";

/// Print topics, queues and ACLs as a TOML file for `caudal topic apply`
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Print only these topics (* matches any text, ? matches one character) [default: all topics, queues and ACLs]
    #[arg(value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    if context.json {
        return Err(Failure::usage("the export is TOML: for JSON, use `caudal topic describe NAME --json`"));
    }
    let admin = context.connect().await?.admin();
    let all = admin.list_topics(false).await?;
    if let Some(name) = args.names.iter().find(|name| !all.iter().any(|topic| matches(name, &topic.name))) {
        return Err(Failure::refused(format!("no topic matches {name:?}: see `caudal topic list`")));
    }

    let annotations = admin.topic_annotations().await?;
    let mut selected = Vec::new();
    for topic in &all {
        if !args.names.is_empty() && !args.names.iter().any(|name| matches(name, &topic.name)) {
            continue;
        }
        match file::owner(topic, &all, &annotations) {
            Some(owner) => context.note(&format!("topic {} is omitted: it belongs to {owner}", topic.name)),
            None => selected.push(topic),
        }
    }

    // Nothing is printed after an error, because an incomplete file would look complete.
    let mut tables = Vec::new();
    for (summary, described) in selected.iter().zip(file::describe(&admin, &selected).await?) {
        let topic = described.map_err(|failure| failure.about(format_args!("topic {}", summary.name)))?;
        tables.push(write::topic(&topic));
    }
    if args.names.is_empty() {
        tables.extend(queues(context, &admin).await?);
        tables.extend(acls(&admin).await?);
    }

    if tables.is_empty() {
        return Err(Failure::refused("there is no topic to export"));
    }
    print(tables.join("\n").as_bytes())
}

async fn queues(context: &Context, admin: &Admin) -> Result<Vec<String>, Failure> {
    let mut list = admin.list_queues(false).await?;
    if let Some(error) = list.errors.pop() {
        return Err(Failure::from(error).about("cannot list all queues"));
    }
    list.queues.sort_by(|left, right| left.queue.name.cmp(&right.queue.name));

    let mut tables = Vec::new();
    for queue in list.queues.iter().map(|it| &it.queue).filter(|queue| queue.timer_of().is_none()) {
        let name = &queue.name;
        let declared = DeclaredQueue::of(queue);
        match queue::owner(queue) {
            Some(owner) => context.note(&format!("queue {name} is omitted: it belongs to {owner}")),
            None if declared.topics.is_empty() => {
                context.note(&format!("queue {name} is omitted: it has no topics"))
            }
            None => tables.push(write::queue(&declared)),
        }
    }
    Ok(tables)
}

/// Like topics and queues, ACLs are exported as far as the user may see them.
async fn acls(admin: &Admin) -> Result<Vec<String>, Failure> {
    match admin.list_rules(None).await {
        Ok(rules) => Ok(write::acls(&rules)),
        Err(error) if error.reason() == Some(Reason::SecurityDisabled) => Ok(Vec::new()),
        Err(error) if error.kind() == ErrorKind::Denied => {
            tell(&format!("warning: the ACLs are omitted: {error}"));
            Ok(Vec::new())
        }
        Err(error) => Err(Failure::from(error).about("cannot list the ACLs")),
    }
}
