//! `caudal remote list`.

use serde_json::json;

use crate::context::{Context, tell};
use crate::counted::counted;
use crate::failure::{Failure, one_line};
use crate::glob::matches;
use crate::table::Table;
use crate::values::show_time;

const EXAMPLES: &str = "Examples:
  caudal remote list
  caudal remote list 'order*' --output json";

/// List the topics in the remote store, including those of other clusters
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only matching names (* matches any text, ? matches one character)
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let mut store = context.connect().await?.admin().list_remote_topics().await?;
    store.topics.retain(|topic| matches(args.pattern.as_deref().unwrap_or("*"), &topic.name));
    if context.json {
        let topics = store.topics.iter().map(|topic| {
            json!({
                "name": topic.name,
                "topic_id": topic.id,
                "partitions": topic.partitions,
                "state": topic.state,
                "store_id": topic.store_id,
                "last_active_ms": topic.last_active_ms,
                "updated_ms": topic.updated_ms,
                "problem": topic.problem,
            })
        });
        return context.print_json(&json!({ "url": store.url, "topics": topics.collect::<Vec<_>>() }));
    }
    let mut table =
        Table::new(&["topic", "id", "partitions", "state", "cluster last active", "updated"]).right(&[2]);
    let time = |ms: Option<i64>| ms.map_or("-".to_owned(), show_time);
    let count = counted(store.topics.len() as u64, "topic");
    for topic in store.topics {
        if let Some(problem) = &topic.problem {
            tell(&format!("warning: {}", one_line(problem)));
        }
        table.row([
            topic.name,
            topic.id,
            topic.partitions.to_string(),
            topic.state,
            time(topic.last_active_ms),
            time(topic.updated_ms),
        ]);
    }
    context.print_table(&table)?;
    context.note(&format!("{count} in {}", store.url));
    Ok(())
}
