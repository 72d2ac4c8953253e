//! Keeps a partition's leader epoch from falling when it continues without some of its data (ADR 96).
//!
//! Kafka's clients ignore every leader whose epoch is below one that they have seen, and groups store epochs with their offsets.

use std::sync::Arc;

use caudal_broker_base::ids::{PartitionId, Term};

use super::Catalog;
use super::apply::altered;
use crate::command::{Alteration, Command};
use crate::limits::{RECOVERY_TERMS_LEFT_OUT, TERM_CLOCK_ORIGIN_MS, TERM_FLOOR_MAX};
use crate::remote::RemoteChange;
use crate::topic::Topic;
use crate::topic_config::IMPORT_SOURCE;

/// A term above those that may have been used after the `known` one.
pub fn skip_terms(known: Term) -> Term {
    let skipped = known.0.saturating_add(RECOVERY_TERMS_LEFT_OUT).min(TERM_FLOOR_MAX);
    Term(skipped.max(known.0.saturating_add(1)))
}

/// The same if the catalog that recorded the earlier skips is lost, or belongs to another cluster. The clock then stands in for them.
fn skip_terms_by_clock(known: Term, now_ms: i64) -> Term {
    let seconds = u64::try_from(now_ms.saturating_sub(TERM_CLOCK_ORIGIN_MS) / 1000).unwrap_or_default();
    skip_terms(known.max(Term(seconds.min(TERM_FLOOR_MAX - RECOVERY_TERMS_LEFT_OUT))))
}

impl Catalog {
    /// Completes a planned command that ends an import or takes over a topic. Only the proposer reads the clock.
    pub fn add_term_floors(&self, command: &mut Command, now_ms: i64) {
        match command {
            Command::AlterTopics { topics } => {
                for alteration in topics {
                    if let Some(known) = self.floor_of_finished_import(alteration) {
                        alteration.term_floor = skip_terms_by_clock(known, now_ms);
                    }
                }
            }
            Command::Remote(RemoteChange::TakeOver(_, takeover)) => {
                takeover.term_floor = skip_terms_by_clock(Term(0), now_ms).0;
            }
            _ => {}
        }
    }

    /// The highest floor among a topic's partitions; `None` unless the alteration ends its import.
    fn floor_of_finished_import(&self, alteration: &Alteration) -> Option<Term> {
        let topic = self.topic_by_id(alteration.id).filter(|topic| topic.config.importing)?;
        if altered(&topic.values, &alteration.values).contains_key(IMPORT_SOURCE) {
            return None;
        }
        topic.partitions.iter().map(|placement| placement.term_floor).max()
    }

    /// For a rebuild: raises the floor of every partition. `known` returns the highest term in its surviving logs.
    pub fn raise_term_floors(&mut self, known: impl Fn(PartitionId) -> Term, now_ms: i64) {
        let topics: Vec<Topic> =
            self.topics().filter(|topic| !topic.is_control()).map(|topic| Topic::clone(topic)).collect();
        for mut topic in topics {
            for (partition, placement) in (0..).zip(&mut topic.partitions) {
                let known = known(PartitionId { topic: topic.id, partition }).max(placement.term_floor);
                placement.term_floor = skip_terms_by_clock(known, now_ms);
            }
            self.put(Arc::new(topic));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_leaves_room_for_elections_below_the_largest_epoch() {
        assert_eq!(skip_terms(Term(7)), Term(10_007));
        assert_eq!(skip_terms(Term(TERM_FLOOR_MAX - 1)), Term(TERM_FLOOR_MAX));
        assert_eq!(skip_terms(Term(TERM_FLOOR_MAX + 5)), Term(TERM_FLOOR_MAX + 6));
        assert!(i32::try_from(TERM_FLOOR_MAX + 100_000_000).is_ok());
    }

    #[test]
    fn a_wrong_clock_neither_lowers_a_floor_nor_exhausts_the_epochs() {
        assert_eq!(skip_terms_by_clock(Term(7), TERM_CLOCK_ORIGIN_MS + 60_000), Term(10_060));
        for now_ms in [i64::MIN, 0, TERM_CLOCK_ORIGIN_MS + 60_000] {
            assert_eq!(skip_terms_by_clock(Term(500), now_ms), Term(10_500));
        }
        assert_eq!(skip_terms_by_clock(Term(7), i64::MAX), Term(TERM_FLOOR_MAX));
    }
}
