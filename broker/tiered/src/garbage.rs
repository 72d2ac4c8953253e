//! Retention, and the objects that may be deleted.
//!
//! Garbage is determined by one head, which must be committed and of the caller's own epoch. It has a lower epoch and number
//! than that head, and is either outside its history or below the log start that it records. Age never makes an object garbage.

use std::collections::BTreeSet;

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{Head, Link, ObjectDefect, ObjectId};

use crate::descent::Leaf;
use crate::{Defect, Error, Group, Name, Objects};

/// Where retention moves the log start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub log_start: Offset,
    /// The last append time of the first object that stays, if any does.
    pub oldest_append_time: Option<i64>,
}

/// The result of comparing a listing with a head.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sweep {
    pub garbage: Vec<String>,
    /// Whether an orphan has the head's number or a higher one in its epoch. Only a later head makes it garbage.
    pub has_sibling: bool,
    /// The retained objects that the listing lacks, and the unreadable indexes.
    pub defects: Vec<ObjectDefect>,
    /// Whether an index is unreadable. There is no garbage then, because the objects that it lists would pass for orphans.
    pub lacks_index: bool,
}

impl Objects<'_> {
    /// An object expires if its last batch was appended before `older_than`, or if the later objects hold `keep_bytes`.
    pub fn retention_point(
        &self,
        head: &Head,
        log_start: Offset,
        older_than: Option<i64>,
        keep_bytes: Option<u64>,
    ) -> Result<Retention, Error> {
        let log_start = log_start.max(head.log_start);
        let stays = |link: &Link| {
            link.end > log_start
                && older_than.is_none_or(|time| link.append_time >= time)
                && keep_bytes
                    .is_none_or(|bytes| head.link.total_bytes.saturating_sub(link.total_bytes) < bytes)
        };
        if !stays(&head.link) {
            return Ok(Retention { log_start: log_start.max(head.link.end), oldest_append_time: None });
        }
        let Group { before, link } = self.first_where(head, stays)?;
        Ok(Retention { log_start: log_start.max(before.end), oldest_append_time: Some(link.append_time) })
    }

    /// The objects that have become garbage since the head's parent, whose log start was `previous`. It needs no listing, and
    /// leaves groups with an unreadable index to [`Objects::sweep`].
    pub fn expired(&self, head: &Head, previous: Offset) -> Result<Vec<String>, Error> {
        let (mut groups, mut expired) = (vec![Group::of(head)], BTreeSet::new());
        while let Some(group) = groups.pop() {
            let Group { before, link } = group;
            if link.end <= head.log_start && link.object.rank() < head.link.object.rank() {
                expired.insert(Name::Object(link.object).to_string());
            }
            if group.is_single() || before.end > head.log_start {
                continue;
            }
            let index = match self.header(&link) {
                Err(Error::Object { .. }) => continue,
                index => index?,
            };
            // The parent was kept as the head even if it had expired.
            let was_kept =
                |link: &Link| link.end > previous || link.object.number + 1 == head.link.object.number;
            groups.extend(group.parts(&index).filter(|part| was_kept(&part.link)));
        }
        Ok(expired.into_iter().collect())
    }

    /// Finds all garbage and all missing objects, with a listing and one header for every 64 retained objects.
    pub fn sweep(&self, head: &Head) -> Result<Sweep, Error> {
        let (mut sweep, mut unretained) = (Sweep::default(), BTreeSet::<ObjectId>::new());
        for name in self.list("")? {
            if let Name::Object(id) = name {
                unretained.insert(id);
            }
        }
        for leaf in self.leaves(head, |group| group.link.end > head.log_start, |_| None) {
            let Leaf { group, index, .. } = leaf?;
            let (is_listed, of_index) =
                (unretained.remove(&group.link.object), index.and_then(|it| it.defect));
            sweep.lacks_index |= of_index.is_some();
            let defect = of_index.or((!is_listed).then_some(Defect::Missing));
            sweep.defects.extend(defect.map(|defect| self.describe_defect(&group, defect, head.log_start)));
        }
        if !sweep.defects.is_empty() {
            self.check_identity()?;
        }
        for id in unretained {
            if id.rank() >= head.link.object.rank() {
                sweep.has_sibling |= id.epoch == head.link.object.epoch;
            } else if !sweep.lacks_index {
                sweep.garbage.push(Name::Object(id).to_string());
            }
        }
        Ok(sweep)
    }
}
