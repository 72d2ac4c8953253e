//! TOPIC:P on the command line.

use std::str::FromStr;

/// A partition, as users type it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TopicPartition {
    pub(super) topic: String,
    pub(super) partition: i32,
}

impl FromStr for TopicPartition {
    type Err = String;

    fn from_str(text: &str) -> Result<TopicPartition, String> {
        let pair = text.rsplit_once(':').and_then(|(topic, number)| Some((topic, number.parse().ok()?)));
        match pair {
            Some((topic, partition)) if !topic.is_empty() && partition >= 0 => {
                Ok(TopicPartition { topic: topic.to_owned(), partition })
            }
            _ => Err("expected TOPIC:P, such as flights:3".to_owned()),
        }
    }
}

/// Node numbers, separated by commas.
pub(crate) fn numbers(numbers: &[i32]) -> String {
    numbers.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_topic_and_a_number() {
        let parsed = TopicPartition { topic: "a.b-c".into(), partition: 12 };
        assert_eq!("a.b-c:12".parse(), Ok(parsed));
        for wrong in ["", "a", "a:", ":1", "a:x", "a:-1", "a:99999999999"] {
            assert!(wrong.parse::<TopicPartition>().is_err(), "{wrong}");
        }
    }
}
