//! The lost offsets that an operator has accepted (ADR 85). They are annotations of the topic, which earlier releases keep and ignore.
//!
//! A value is the topic's id, followed by ranges such as `5-7`. Spaces separate them. With the id, an annotation that a restore
//! has copied to another topic accepts nothing.
//!
//! A second annotation has the decisions about transactions (ADR 97), also after the topic's id. Each is `hide` or `keep`, the
//! producer's id and epoch, and a range, with colons between them. A `+` follows if the transaction was open.

use std::collections::BTreeSet;

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{Acceptance, Decision, OffsetRange};

use crate::{AnnotationChange, Annotations, Topic};

/// What has been accepted in a partition.
pub fn of(topic: &Topic, partition: i32) -> Acceptance {
    if topic.annotations.is_empty() {
        return Acceptance::default();
    }
    Acceptance {
        ranges: OffsetRange::merge(&parse(topic, &name(partition), parse_range).unwrap_or_default()),
        decisions: parse(topic, &decisions_name(partition), parse_decision).unwrap_or_default().into(),
    }
}

/// The compare-and-set that adds to what has been accepted in a partition, and removes what ends before `log_start`.
pub fn change(topic: &Topic, partition: i32, added: &Acceptance, log_start: Offset) -> AnnotationChange {
    let Acceptance { mut ranges, decisions } = of(topic, partition);
    ranges.retain(|range| range.last >= log_start);
    ranges.extend(&added.ranges);
    let ranges =
        OffsetRange::merge(&ranges).into_iter().map(|range| format!("{}-{}", range.first, range.last));

    let retained = decisions.iter().filter(|decision| decision.last >= log_start);
    let decisions: BTreeSet<&Decision> = retained.chain(added.decisions.iter()).collect();
    let decisions = decisions.into_iter().map(show_decision);

    let set = Annotations::from([
        (name(partition), value(topic, ranges.collect())),
        (decisions_name(partition), value(topic, decisions.collect())),
    ]);
    let previous = |name: &String| (name.clone(), topic.annotations.get(name).cloned().unwrap_or_default());
    let expected = set.keys().map(previous).collect();
    AnnotationChange { id: topic.id, name: topic.name.to_string(), set, expected, limit: None }
}

fn name(partition: i32) -> String {
    format!("caudal.loss.{partition}")
}

fn decisions_name(partition: i32) -> String {
    format!("caudal.loss.{partition}.transactions")
}

/// An empty value removes the annotation.
fn value(topic: &Topic, words: Vec<String>) -> String {
    if words.is_empty() { String::new() } else { format!("{} {}", topic.id, words.join(" ")) }
}

fn show_decision(decision: &Decision) -> String {
    let Decision { first, last, producer_id, epoch, is_open, is_hidden } = *decision;
    let verb = if is_hidden { "hide" } else { "keep" };
    format!("{verb}:{producer_id}:{epoch}:{first}-{last}{}", if is_open { "+" } else { "" })
}

/// `None` if the annotation is absent, is about another topic, or is malformed: users can set annotations too.
fn parse<T>(topic: &Topic, name: &str, parse_word: fn(&str) -> Option<T>) -> Option<Vec<T>> {
    let mut words = topic.annotations.get(name)?.split(' ');
    if words.next()? != topic.id.to_string() {
        return None;
    }
    words.map(parse_word).collect()
}

fn parse_range(word: &str) -> Option<OffsetRange> {
    let (first, last) = word.split_once('-')?;
    let first = Offset(first.parse().ok()?);
    let last = Offset(last.parse().ok()?);
    (first <= last).then_some(OffsetRange { first, last })
}

fn parse_decision(word: &str) -> Option<Decision> {
    let closed = word.strip_suffix('+');
    let [verb, producer_id, epoch, range] = closed.unwrap_or(word).split(':').collect::<Vec<_>>()[..] else {
        return None;
    };
    let OffsetRange { first, last } = parse_range(range).filter(|range| range.last.0 < i64::MAX)?;
    Some(Decision {
        first,
        last,
        producer_id: producer_id.parse().ok()?,
        epoch: epoch.parse().ok()?,
        is_open: closed.is_some(),
        is_hidden: ["keep", "hide"].iter().position(|known| *known == verb)? == 1,
    })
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
            has_default_replicas: false,
            remote: None,
        }
    }

    fn range(first: i64, last: i64) -> OffsetRange {
        OffsetRange { first: Offset(first), last: Offset(last) }
    }

    fn accept(topic: &mut Topic, added: &[OffsetRange], log_start: i64) {
        let change = change(
            topic,
            1,
            &Acceptance { ranges: added.to_vec(), ..Acceptance::default() },
            Offset(log_start),
        );
        Arc::make_mut(&mut topic.annotations).extend(change.set);
    }

    #[test]
    fn ranges_accumulate_until_they_are_trimmed() {
        let mut topic = topic(7);
        accept(&mut topic, &[range(20, 21), range(5, 7)], 0);
        accept(&mut topic, &[range(8, 9)], 7);
        assert_eq!(of(&topic, 1).ranges, [range(5, 9), range(20, 21)]);
        assert_eq!(of(&topic, 0).ranges, []);

        accept(&mut topic, &[range(30, 30)], 10);
        assert_eq!(of(&topic, 1).ranges, [range(20, 21), range(30, 30)]);
    }

    #[test]
    fn decisions_accumulate_until_they_are_trimmed() {
        let mut topic = topic(7);
        let decision = |first, last, is_open, is_hidden| Decision {
            first: Offset(first),
            last: Offset(last),
            producer_id: 1 << 62,
            epoch: 3,
            is_open,
            is_hidden,
        };
        let all = [decision(0, 4, false, true), decision(5, 9, true, false), decision(8, 20, true, true)];
        for (added, log_start, expected) in [(&all[..2], 0, &all[..2]), (&all[1..], 5, &all[1..])] {
            let added = Acceptance { ranges: vec![range(6, 6)], decisions: added.into() };
            let change = change(&topic, 1, &added, Offset(log_start));
            Arc::make_mut(&mut topic.annotations).extend(change.set);
            assert_eq!(*of(&topic, 1).decisions, *expected);
        }
    }

    #[test]
    fn a_copied_or_malformed_annotation_accepts_nothing() {
        let mut original = topic(7);
        accept(&mut original, &[range(5, 7)], 0);
        let mut restored = Topic { annotations: Arc::clone(&original.annotations), ..topic(8) };
        assert_eq!(of(&restored, 1).ranges, []);
        accept(&mut restored, &[range(9, 9)], 0);
        assert_eq!(of(&restored, 1).ranges, [range(9, 9)]);

        for ranges in ["1-2 x", "3-1", "-1-5", "1--5", "1-", ""] {
            original.annotations = Arc::new([(name(1), format!("{} {ranges}", original.id))].into());
            assert_eq!(of(&original, 1).ranges, [], "{ranges}");
        }
    }
}
