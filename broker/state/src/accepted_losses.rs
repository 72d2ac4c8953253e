//! The lost offsets that an operator has accepted (ADR 85). They are annotations of the topic, which earlier releases keep and ignore.
//!
//! A value is the topic's id, followed by ranges such as `5-7`. Spaces separate them. With the id, an annotation that a restore
//! has copied to another topic accepts nothing.

use caudal_broker_base::ids::Offset;
use caudal_broker_log::OffsetRange;

use crate::{AnnotationChange, Topic};

/// The accepted ranges of a partition, in ascending order.
pub fn of(topic: &Topic, partition: i32) -> Vec<OffsetRange> {
    if topic.annotations.is_empty() {
        return Vec::new();
    }
    let value = topic.annotations.get(&name(partition));
    value.and_then(|value| parse(topic, value)).unwrap_or_default()
}

/// The compare-and-set that adds ranges to those of a partition, and removes the ranges that end before `log_start`.
pub fn change(topic: &Topic, partition: i32, added: &[OffsetRange], log_start: Offset) -> AnnotationChange {
    let mut ranges = of(topic, partition);
    ranges.retain(|range| range.last >= log_start);
    ranges.extend(added);

    let mut words = vec![topic.id.to_string()];
    for range in OffsetRange::merge(&ranges) {
        words.push(format!("{}-{}", range.first, range.last));
    }

    let name = name(partition);
    let previous = topic.annotations.get(&name).cloned().unwrap_or_default();
    AnnotationChange {
        id: topic.id,
        name: topic.name.to_string(),
        set: [(name.clone(), words.join(" "))].into(),
        expected: [(name, previous)].into(),
        limit: None,
    }
}

fn name(partition: i32) -> String {
    format!("caudal.loss.{partition}")
}

/// `None` if the value is about another topic, or is malformed: users can set annotations too.
fn parse(topic: &Topic, value: &str) -> Option<Vec<OffsetRange>> {
    let mut words = value.split(' ');
    if words.next()? != topic.id.to_string() {
        return None;
    }

    let mut ranges = Vec::new();
    for word in words {
        let (first, last) = word.split_once('-')?;
        let first = Offset(first.parse().ok()?);
        let last = Offset(last.parse().ok()?);
        if first > last {
            return None;
        }
        ranges.push(OffsetRange { first, last });
    }
    Some(OffsetRange::merge(&ranges))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use caudal_broker_base::ids::TopicId;

    use super::*;

    fn topic(id: u8) -> Topic {
        Topic {
            id: TopicId::from_slice(&[id; 16]).unwrap(),
            name: "t".into(),
            partitions: Vec::new(),
            config: Arc::default(),
            values: Default::default(),
            internal: false,
            annotations: Arc::default(),
            was_imported: false,
            remote: None,
        }
    }

    fn range(first: i64, last: i64) -> OffsetRange {
        OffsetRange { first: Offset(first), last: Offset(last) }
    }

    fn accept(topic: &mut Topic, added: &[OffsetRange], log_start: i64) {
        let change = change(topic, 1, added, Offset(log_start));
        Arc::make_mut(&mut topic.annotations).extend(change.set);
    }

    #[test]
    fn ranges_accumulate_until_they_are_trimmed() {
        let mut topic = topic(7);
        accept(&mut topic, &[range(20, 21), range(5, 7)], 0);
        accept(&mut topic, &[range(8, 9)], 7);
        assert_eq!(of(&topic, 1), [range(5, 9), range(20, 21)]);
        assert_eq!(of(&topic, 0), []);

        accept(&mut topic, &[range(30, 30)], 10);
        assert_eq!(of(&topic, 1), [range(20, 21), range(30, 30)]);
    }

    #[test]
    fn a_copied_or_malformed_annotation_accepts_nothing() {
        let mut original = topic(7);
        accept(&mut original, &[range(5, 7)], 0);
        let mut restored = Topic { annotations: Arc::clone(&original.annotations), ..topic(8) };
        assert_eq!(of(&restored, 1), []);
        accept(&mut restored, &[range(9, 9)], 0);
        assert_eq!(of(&restored, 1), [range(9, 9)]);

        for ranges in ["1-2 x", "3-1", "-1-5", "1--5", "1-", ""] {
            original.annotations = Arc::new([(name(1), format!("{} {ranges}", original.id))].into());
            assert_eq!(of(&original, 1), [], "{ranges}");
        }
    }
}
