//! `caudal topic create`.

use caudal_client::administration::topics::{CreateOptions, CreatedTopic, NewTopic};
use serde::Serialize;

use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::tally::{ErrorDocument, Tally};
use crate::values::{Pair, config_pair};

const EXAMPLES: &str = "Examples:
  caudal topic create flights
  caudal topic create orders payments -p 12
  caudal topic create clicks -c retention.ms=1d -c durability=memory
  caudal topic create flights --if-not-exists";

/// Create topics
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct Args {
    /// Topic names: up to 249 characters from [A-Za-z0-9._-]; the names of internal topics are reserved
    #[arg(required = true, value_name = "NAME", value_delimiter = ',')]
    names: Vec<String>,
    /// Number of partitions, 1 to 10000 [default: 1]
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    partitions: Option<i32>,
    /// Replication factor: 1, 3 or 5 [default: 3 with three or more brokers, otherwise 1]
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    replicas: Option<i32>,
    /// Set a Kafka topic setting, or durability=synced|memory; units such as 7d and 64MiB are accepted
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = config_pair)]
    configs: Vec<Pair>,
    /// Succeed if the topic already exists, even with a different configuration
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the request without changing anything
    #[arg(long)]
    dry_run: bool,
}

#[derive(Serialize)]
struct Document {
    dry_run: bool,
    topics: Vec<TopicDocument>,
}

#[derive(Serialize)]
struct TopicDocument {
    name: String,
    topic_id: Option<String>,
    partitions: Option<i32>,
    replicas: Option<i32>,
    existed: bool,
    error: Option<ErrorDocument>,
}

pub(super) async fn run(context: &Context, args: Args) -> Result<(), Failure> {
    let topics = args.names.iter().map(|name| {
        let mut topic = NewTopic::new(name);
        (topic.partitions, topic.replicas) = (args.partitions, args.replicas);
        args.configs.iter().fold(topic, |topic, pair| topic.config(&pair.key, &pair.value))
    });
    let options = CreateOptions::default().validate_only(args.dry_run).if_not_exists(args.if_not_exists);
    let admin = context.connect().await?.admin();
    let answers = admin.create_topics(topics.collect(), options).await?;

    let mut tally = Tally::default();
    let topics = answers.into_iter().map(|(name, answer)| document(name, tally.take(answer))).collect();
    let document = Document { dry_run: args.dry_run, topics };
    if context.json {
        context.print_json(&document)?;
    } else {
        context.print_table(&table(&document))?;
    }
    tally.finish("topics", "created")
}

fn document(name: String, answer: Result<CreatedTopic, ErrorDocument>) -> TopicDocument {
    match answer {
        Ok(topic) => TopicDocument {
            name,
            topic_id: topic.id.map(|id| id.to_string()),
            partitions: Some(topic.partitions),
            replicas: Some(topic.replicas),
            existed: topic.existed,
            error: None,
        },
        Err(error) => TopicDocument {
            name,
            topic_id: None,
            partitions: None,
            replicas: None,
            existed: false,
            error: Some(error),
        },
    }
}

fn table(document: &Document) -> Table {
    let mut table = Table::new(&["topic", "partitions", "replicas", "status"]).right(&[1, 2]);
    let number = |n: Option<i32>| n.map_or("-".to_owned(), |n| n.to_string());
    for topic in &document.topics {
        let status = match topic {
            TopicDocument { error: Some(error), .. } => error.status(),
            TopicDocument { existed: true, .. } => "already exists",
            _ if document.dry_run => "would be created",
            _ => "created",
        };
        table.row([topic.name.clone(), number(topic.partitions), number(topic.replicas), status.to_owned()]);
    }
    table
}
