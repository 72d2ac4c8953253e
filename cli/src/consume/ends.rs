//! The ends of a group's partitions at the time when the command began, and whether any member has handled everything before
//! them.

use std::collections::{BTreeMap, BTreeSet};

use caudal_client::{Admin, ErrorKind};

use super::held::Held;
use crate::concurrency::concurrently;
use crate::failure::Failure;

/// Where to stop.
pub(super) struct Ends {
    group: String,
    /// By topic and partition.
    ends: BTreeMap<(String, i32), i64>,
}

impl Ends {
    /// The ends of these topics, which must exist.
    pub(super) async fn of(
        admin: &Admin,
        group: &str,
        topics: &[String],
        held: &mut Held<'_>,
    ) -> Result<Ends, Failure> {
        let names: Vec<&str> = topics.iter().map(String::as_str).collect();
        let transactions = &*held;
        let lookups = admin.partitions_of(&names).await?.into_iter().map(|(topic, partitions)| async move {
            transactions.end_offsets(admin, &topic, &partitions?, true).await
        });
        let found = concurrently(lookups).await;

        let mut ends = BTreeMap::new();
        for (topic, found) in topics.iter().zip(found) {
            let (answers, held_partitions) = found?;
            held.omit(topic, &held_partitions);
            for (partition, answer) in answers {
                let answer =
                    answer.map_err(|error| Failure::from(error).about(format_args!("{topic}:{partition}")));
                ends.insert((topic.clone(), partition), answer?.offset.unwrap_or(0));
            }
        }
        Ok(Ends { group: group.to_owned(), ends })
    }

    /// The ends of all topics that the group reads.
    pub(super) async fn of_all(admin: &Admin, group: &str, held: &mut Held<'_>) -> Result<Ends, Failure> {
        let mut topics: Vec<String> =
            admin.describe_group(group).await?.partitions.into_iter().map(|place| place.topic).collect();
        topics.dedup();
        Ends::of(admin, group, &topics, held).await
    }

    /// Whether the group has committed everything before the ends. If a partition has no committed offset, there may be nothing
    /// to commit.
    pub(super) async fn are_handled(&self, admin: &Admin) -> Result<bool, Failure> {
        let group = admin.describe_group(&self.group).await?;
        let mut open = self.ends.clone();
        for place in group.partitions {
            let key = (place.topic, place.partition);
            let handled = |end: &i64| place.committed.is_some_and(|committed| committed >= *end);
            if place.lag_records == Some(0) || open.get(&key).is_some_and(handled) {
                open.remove(&key);
            }
        }
        let topics: BTreeSet<&str> = open.keys().map(|(topic, _)| topic.as_str()).collect();
        let found = admin.partitions_of(&Vec::from_iter(topics)).await.unwrap_or_default();
        for (topic, partitions) in found {
            // A deleted topic has nothing left to handle.
            if partitions.is_err_and(|error| error.kind() == ErrorKind::NotFound) {
                open.retain(|(of, _), _| *of != topic);
            }
        }
        Ok(open.is_empty())
    }
}
