//! The terms of a log's entries, which the meta log stores apart from them.
//!
//! An index and a term identify an entry. So a copy of a damaged entry can be proven even if its header, its neighbours and the
//! index file are gone.

use caudal_broker_base::ids::{Index, Term};

use crate::limits::STORED_TERMS_MAX;
use crate::{Hole, Log, MetaField, PartitionMeta};

impl PartitionMeta {
    /// The first of these entries is any one of its term. Each later one is the first of the next term in the log.
    pub(crate) fn stored_terms(&self) -> impl DoubleEndedIterator<Item = (Index, Term)> {
        self.term_indexes.iter().zip(&self.terms).map(|(index, term)| (Index(*index), Term(*term)))
    }

    /// Keeps only the terms that begin at or below the durable mark, because later entries may be truncated.
    pub(crate) fn truncate_terms(&mut self) {
        let count = self.term_indexes.partition_point(|index| *index <= self.durable_index);
        self.term_indexes.truncate(count);
        self.terms.truncate(count);
    }

    /// Whether the term of every entry in a hole is stored.
    pub(crate) fn has_terms_of(&self, hole: &Hole) -> bool {
        let Some(((first, _), (last, term))) =
            self.stored_terms().next().zip(self.stored_terms().next_back())
        else {
            return false;
        };
        let end = if term.0 == self.durable_term { Index(self.durable_index) } else { last };
        first <= hole.first_index && hole.last_index <= end
    }
}

/// A scan assumes that the entries of a hole have the term before it. This adds the terms that begin in a hole, as far as the
/// meta log has them. With a wrong term at the end of its snapshot, a replica would reject its leader's appends for ever.
pub(crate) fn with_stored_terms(
    mut terms: Vec<(Index, Term)>,
    holes: &[Hole],
    meta: &PartitionMeta,
) -> Vec<(Index, Term)> {
    let snapshot = (Index(meta.snapshot_index), Term(meta.snapshot_term));
    for (index, term) in meta.stored_terms().chain([snapshot]) {
        let at = terms.partition_point(|(first, _)| *first <= index);
        let assumed = terms[..at].last().map_or(Term(meta.prev_term), |(_, term)| *term);
        if assumed < term && holes.iter().any(|hole| hole.has(index)) {
            terms.insert(at, (index, term));
            terms.dedup_by_key(|(_, term)| *term);
        }
    }
    terms
}

impl Log {
    /// The change that stores the terms up to a new durable mark. It must follow that mark.
    pub fn terms_to_store(&self, mark: Index) -> MetaField {
        let after_holes = self.unknown_terms.iter().map(|hole| hole.last_index.next());
        let first = after_holes.fold(self.start.first_index.prev(), Index::max);

        let mut terms = vec![(first, self.term_of(first))];
        terms.extend(self.terms.iter().filter(|(index, _)| *index > first));
        terms.retain(|(index, _)| *index <= mark);
        terms.dedup_by_key(|(_, term)| *term);
        terms.drain(..terms.len().saturating_sub(STORED_TERMS_MAX));
        MetaField::Terms(terms)
    }

    /// The entries in this range, which includes both ends, each with its term.
    pub fn with_terms(&self, (first, last): (Index, Index)) -> Vec<(Index, Term)> {
        (first.0..=last.0).map(|index| (Index(index), self.term_of(Index(index)))).collect()
    }

    /// The term of the first entry at or after `index` whose term is known. Before that, [`Log::term_of`] is only a lower bound.
    pub fn known_term_from(&self, mut index: Index) -> Option<Term> {
        while let Some(hole) = self.unknown_terms.iter().find(|hole| hole.has(index)) {
            index = hole.last_index.next();
        }
        (index <= self.last().0).then(|| self.term_of(index))
    }

    /// The first entry of a term, if the log has any.
    pub fn first_of_term(&self, term: Term) -> Option<Index> {
        self.terms.iter().find(|(_, other)| *other == term).map(|(first, _)| *first)
    }
}
