//! TOPIC[:P] on the command line.

use std::str::FromStr;

use caudal_client::administration::groups::TopicPartitions;

/// A topic, or one partition of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Scope {
    topic: String,
    partition: Option<i32>,
}

impl FromStr for Scope {
    type Err = String;

    fn from_str(text: &str) -> Result<Scope, String> {
        let (topic, partition) = match text.split_once(':') {
            None => (text, None),
            Some((topic, number)) => (topic, Some(number.parse().ok().filter(|number| *number >= 0))),
        };
        match partition {
            None if !topic.is_empty() => Ok(Scope { topic: topic.to_owned(), partition: None }),
            Some(Some(number)) if !topic.is_empty() => {
                Ok(Scope { topic: topic.to_owned(), partition: Some(number) })
            }
            _ => Err("expected TOPIC or TOPIC:P, such as flights or flights:3".to_owned()),
        }
    }
}

/// Combines several of them. If a topic is given without a partition, that means the whole topic.
pub(super) fn together(scopes: &[Scope]) -> Vec<TopicPartitions> {
    let mut topics: Vec<TopicPartitions> = Vec::new();
    for scope in scopes {
        if topics.iter().any(|known| known.topic == scope.topic) {
            continue;
        }
        let same = scopes.iter().filter(|other| other.topic == scope.topic);
        let partitions: Option<Vec<i32>> = same.map(|other| other.partition).collect();
        let mut partitions = partitions.unwrap_or_default();
        partitions.sort_unstable();
        partitions.dedup();
        topics.push(TopicPartitions::new(&scope.topic, partitions));
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(texts: &[&str]) -> Vec<(String, Vec<i32>)> {
        let scopes: Vec<Scope> = texts.iter().map(|text| text.parse().unwrap()).collect();
        together(&scopes).into_iter().map(|topic| (topic.topic, topic.partitions)).collect()
    }

    #[test]
    fn a_topic_is_meant_whole_unless_only_partitions_of_it_are_named() {
        assert_eq!(all(&[]), []);
        assert_eq!(
            all(&["b:3", "a", "b:1", "b:3"]),
            [("b".to_owned(), vec![1, 3]), ("a".to_owned(), vec![])]
        );
        assert_eq!(all(&["b:3", "b"]), [("b".to_owned(), vec![])]);
    }

    #[test]
    fn what_is_no_place_is_refused() {
        for wrong in ["", ":", ":1", "a:", "a:x", "a:-1", "a:1:2", "a:99999999999"] {
            assert!(wrong.parse::<Scope>().is_err(), "{wrong}");
        }
    }
}
