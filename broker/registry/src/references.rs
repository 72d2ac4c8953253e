//! A user who may read a schema may also read the exact versions to which it refers.

use std::collections::BTreeSet;

use caudal_schema::limits::REFERENCES_MAX;

use crate::view::View;

impl View<'_> {
    /// Whether a schema that the caller may read refers to one of these versions, directly or indirectly.
    pub(crate) fn is_referenced_for_caller<'s>(
        &'s self,
        versions: impl IntoIterator<Item = (&'s str, i32)>,
    ) -> bool {
        // Imports can form cycles.
        let (mut level, mut visited) = (Vec::from_iter(versions), BTreeSet::new());
        for _ in 0..REFERENCES_MAX {
            let ids = level.iter().flat_map(|(subject, number)| self.state.referrers(subject, *number));
            level = ids.filter(|id| visited.insert(*id)).flat_map(|id| self.state.uses(id)).collect();
            if level.iter().any(|(subject, _)| self.may_read(subject)) {
                return true;
            }
        }
        false
    }
}
