//! Describes, creates and alters any number of topics with few requests.

use caudal_client::administration::topics::{
    CreateOptions, Each, NewTopic, TopicAlteration, TopicDescription,
};
use caudal_client::{Admin, Error, ErrorKind};

/// Topics in one request, which keeps it and its response far below a broker's limits.
const TOPICS_PER_REQUEST: usize = 1_000;

/// A creation has at most these partitions, or one topic. The broker responds only when they have leaders.
const PARTITIONS_PER_CREATION: i32 = 1_000;

/// One result for each topic, in the order of the arguments. The outer error means that an entire request failed.
pub(crate) type Results<T> = Result<Vec<Result<T, Error>>, Error>;

/// What `keep` takes from each description; `None` for a topic that does not exist.
pub(crate) async fn describe<T>(
    admin: &Admin,
    names: &[&str],
    keep: impl Fn(TopicDescription) -> T,
) -> Results<Option<T>> {
    let mut results = Vec::new();
    for names in names.chunks(TOPICS_PER_REQUEST) {
        let described = one_each(names.len(), admin.describe_topics(names).await?);
        results.extend(described.map(|result| match result {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            result => result.map(&keep).map(Some),
        }));
    }
    Ok(results)
}

pub(crate) async fn create(admin: &Admin, mut topics: &[NewTopic], options: CreateOptions) -> Results<()> {
    let mut results = Vec::new();
    while !topics.is_empty() {
        let batch;
        (batch, topics) = topics.split_at(first_creation(topics));
        let created = admin.create_topics(batch.to_vec(), options).await?;
        results.extend(one_each(batch.len(), created).map(|result| result.map(drop)));
    }
    Ok(results)
}

/// Whether the cluster accepts each topic's name, replication factor and settings.
pub(crate) async fn validate(admin: &Admin, topics: &[NewTopic]) -> Results<()> {
    create(admin, topics, CreateOptions::default().validate_only(true).if_not_exists(true)).await
}

pub(crate) async fn alter(admin: &Admin, alterations: &[TopicAlteration]) -> Results<()> {
    let mut results = Vec::new();
    for batch in alterations.chunks(TOPICS_PER_REQUEST) {
        let altered = admin.alter_topics(batch.to_vec(), false).await?;
        results.extend(one_each(batch.len(), altered).map(|result| result.map(drop)));
    }
    Ok(results)
}

/// How many of the first topics are created with one request.
fn first_creation(topics: &[NewTopic]) -> usize {
    let mut partitions = 0_i32;
    let fitting = topics.iter().take(TOPICS_PER_REQUEST).take_while(|topic| {
        partitions = partitions.saturating_add(topic.partitions.unwrap_or(1));
        partitions <= PARTITIONS_PER_CREATION
    });
    fitting.count().max(1)
}

/// Callers pair results with topics by position, so a missing result would count as a success.
fn one_each<T>(topics: usize, results: Each<T>) -> impl Iterator<Item = Result<T, Error>> {
    assert_eq!(results.len(), topics, "invariant: a response has one result for each topic");
    results.into_iter().map(|(_, result)| result)
}

#[test]
fn a_creation_is_limited_by_its_partitions_and_is_never_empty() {
    for (partitions, expected) in
        [(vec![1; 1_500], 1_000), (vec![400; 3], 2), (vec![5_000, 1], 1), (vec![1, 5_000], 1)]
    {
        let topics: Vec<_> =
            partitions.into_iter().map(|count| NewTopic::new("t").partitions(count)).collect();
        assert_eq!(first_creation(&topics), expected);
    }
}
