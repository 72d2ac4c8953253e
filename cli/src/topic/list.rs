//! `caudal topic list`.

use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::glob::matches;
use crate::table::Table;

const EXAMPLES: &str = "Examples:
  caudal topic list
  caudal topic list 'order*'
  caudal topic list --internal --output json";

/// List topics
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// List only matching names (* matches any text, ? matches one character)
    #[arg(value_name = "PATTERN")]
    pattern: Option<String>,
    /// Include internal topics
    #[arg(long)]
    internal: bool,
}

#[derive(Serialize)]
struct Document {
    topics: Vec<TopicDocument>,
}

#[derive(Serialize)]
struct TopicDocument {
    name: String,
    topic_id: String,
    partitions: i32,
    replicas: i32,
    internal: bool,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let topics = admin.list_topics(args.internal).await?;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    let topics = topics.into_iter().filter(|topic| matches(pattern, &topic.name));
    let topics: Vec<TopicDocument> = topics
        .map(|topic| TopicDocument {
            name: topic.name,
            topic_id: topic.id.to_string(),
            partitions: topic.partitions,
            replicas: topic.replicas,
            internal: topic.internal,
        })
        .collect();
    if context.json {
        return context.print_json(&Document { topics });
    }
    let mut table = Table::new(&["topic", "partitions", "replicas"]).right(&[1, 2]);
    for topic in topics {
        table.row([topic.name, topic.partitions.to_string(), topic.replicas.to_string()]);
    }
    context.print_table(&table)
}
