//! Checks that objects are readable, and uploads those that are not again from the local log.
//!
//! A restored object has its old name and its old bytes. That equals a late repetition of its first write, which may happen at any
//! time anyway. So it needs neither a confirmation nor a Raft entry, and any replica may do it.

use std::ops::Range;

use caudal_broker_base::ids::{Index, Offset};
use caudal_broker_base::mark;
use caudal_broker_log::{Head, Link, ObjectDefect, Reader};

use crate::descent::Leaf;
use crate::limits::{CHECKED_OBJECTS_MAX, SMALL_OBJECT_BYTES};
use crate::names::rank_prefix;
use crate::{Defect, Error, Group, Name, Objects};

/// What to check.
#[derive(Debug, Clone)]
pub struct Check {
    /// The head and the log start must be committed.
    pub head: Head,
    pub log_start: Offset,
    /// The objects with these offsets, and the empty ones among and next to them.
    pub offsets: Range<Offset>,
    /// Whether to download large objects too. Otherwise only their headers are read.
    pub is_thorough: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checked {
    /// The offsets below this one were checked. A long range takes several checks.
    pub to: Offset,
    /// What is still unreadable, or not known to be readable.
    pub defects: Vec<ObjectDefect>,
    /// The URLs of the objects that were uploaded again.
    pub restored: Vec<String>,
}

/// The result of reading the objects of a [`Check`].
struct Inspection {
    to: Offset,
    defects: Vec<(Group, ObjectDefect)>,
}

impl Objects<'_> {
    /// Checks objects, and restores what it can from a log whose entries up to `applied` are committed.
    pub fn repair(&self, check: &Check, reader: &Reader, applied: Index) -> Result<Checked, Error> {
        let heads = |group: &Group| reader.heads(group.before.end, group.link.object.number, applied);
        let committed = |group: &Group| {
            Some(heads(group).last()?.link).filter(|link| link.object.number == group.link.object.number)
        };
        let mut found = self.inspect(check, &committed, reader.local_start())?;
        let mut restored = Vec::new();
        let mut groups = Vec::from_iter(found.defects.iter().map(|(group, _)| *group));
        if !groups.is_empty() {
            self.check_log_start(check)?;
        }
        groups.retain(|group| group.link.end >= reader.local_start());
        // An object is rebuilt from its parent's header, and no listing shows that this is damaged.
        while let Some(parent) = groups.first().map(|it| it.before).filter(|it| it.end > reader.local_start())
            && matches!(self.header(&parent), Err(Error::Object { defect: Defect::Damaged, .. }))
        {
            mark!("tiering: the parent of a lost object is damaged too");
            groups.insert(0, self.first_where(&check.head, |it| it.object.number >= parent.object.number)?);
        }
        for group in &groups {
            restored.extend(self.restore(group, &heads(group), reader)?);
        }
        if !restored.is_empty() {
            mark!("tiering: a lost object is uploaded again");
            // The caller deletes its copy next, so a successful write is not enough.
            found = self.inspect(check, &committed, reader.local_start())?;
            self.check_identity()?;
        }
        Ok(Checked { to: found.to, defects: found.defects.into_iter().map(|(_, it)| it).collect(), restored })
    }

    fn inspect(
        &self,
        check: &Check,
        committed: &dyn Fn(&Group) -> Option<Link>,
        local_start: Offset,
    ) -> Result<Inspection, Error> {
        let Check { head, log_start, offsets, is_thorough } = check;
        let mut found = Inspection { to: offsets.end, defects: Vec::new() };
        let touches = |Group { before, link }: &Group| {
            let is_retained = link.end > *log_start || link.object == head.link.object;
            is_retained && link.end >= offsets.start && before.end <= offsets.end
        };
        let mut remaining = CHECKED_OBJECTS_MAX;
        for leaf in self.leaves(head, touches, committed) {
            let Leaf { group: group @ Group { before, link }, index, is_guess } = leaf?;
            let (is_empty, overlaps) =
                (before.end == link.end, link.end > offsets.start && before.end < offsets.end);
            // An unreadable index always counts: the object before it may be an orphan that overlaps its records.
            let is_lost_index = index.as_ref().is_some_and(|index| index.defect.is_some());
            if !(is_lost_index || touches(&group) && (overlaps || is_empty)) {
                continue;
            }
            if remaining == 0 && before.end > offsets.start && !is_lost_index {
                found.to = before.end;
                break;
            }
            remaining = remaining.saturating_sub(1);
            let header = index.map_or_else(|| self.index(&group), Ok)?;
            if let Some(defect) = header.defect {
                found.defects.push((group, self.describe_defect(&group, defect, *log_start)));
            } else if is_guess && link.end > before.end.max(local_start) {
                // Only a committed object can replace a local copy. Without such a copy, there is nothing to keep.
                mark!("tiering: only a listing names the object of local records");
                let message = format!(
                    "{} cannot be checked: the next object is unreadable, and this broker's log cannot confirm the upload",
                    self.url(Name::Object(link.object))
                );
                let defect = self.describe_defect(&group, Defect::Damaged, *log_start);
                found.defects.push((group, ObjectDefect { message, ..defect }));
            } else if *is_thorough
                || link.total_bytes.saturating_sub(before.total_bytes) <= SMALL_OBJECT_BYTES
            {
                let mut blocks = self.verify(&header)?;
                blocks.retain(|block| block.last >= *log_start);
                if let Some((first, last)) = blocks.first().zip(blocks.last()) {
                    mark!("tiering: a block of an object is damaged");
                    let offsets = first.first.max(*log_start)..last.last.plus(1);
                    let defect = self.describe_defect(&group, Defect::Damaged, *log_start);
                    found.defects.push((group, ObjectDefect { offsets, ..defect }));
                }
            }
        }
        Ok(found)
    }

    /// A replica that lags would take expired objects for missing ones, and upload them again.
    fn check_log_start(&self, check: &Check) -> Result<(), Error> {
        let later = self.list(&Name::Object(check.head.link.object).to_string())?;
        let Some(Name::Object(newest)) = later.into_iter().rfind(|name| matches!(name, Name::Object(_)))
        else {
            return Ok(());
        };
        match self.open(newest) {
            Ok(header) if header.log_start > check.log_start => {
                mark!("tiering: a lagging replica finds expired objects missing");
                Err(Error::Behind(self.url(Name::Object(newest))))
            }
            Ok(_) | Err(Error::Object { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Uploads the objects of a group again, the oldest first, because each header is derived from the one before. Returns the
    /// URLs of those that it could rebuild.
    fn restore(&self, group: &Group, heads: &[Head], reader: &Reader) -> Result<Vec<String>, Error> {
        let (numbers, mut restored) = (group.before.object.number + 1..=group.link.object.number, Vec::new());
        for (at, head) in heads.iter().enumerate().filter(|(_, it)| numbers.contains(&it.link.object.number))
        {
            let number = head.link.object.number - 1;
            let parents = match heads[..at].last().filter(|it| it.link.object.number == number) {
                Some(parent) => vec![Some(*parent)],
                None if number == 0 => vec![None],
                None => self.possible_parents(&group.before, number)?.into_iter().map(Some).collect(),
            };
            for parent in parents {
                if let Some(object) = self.rebuild(reader, parent, head)? {
                    self.put(&object)?;
                    restored.push(self.url(Name::Object(head.link.object)));
                    break;
                }
            }
        }
        Ok(restored)
    }

    /// The objects with a number, from the rank of `from` on, for a parent whose entry was in a deleted segment. Only the
    /// committed one yields the checksum of its child.
    fn possible_parents(&self, from: &Link, number: u64) -> Result<Vec<Head>, Error> {
        let mut parents = Vec::new();
        for name in self.list(&rank_prefix(from.object))? {
            let Name::Object(id) = name else { continue };
            match (id.number == number).then(|| self.open(id)) {
                Some(Ok(header)) => parents.push(header.head()),
                Some(Err(Error::Object { .. })) | None => {}
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(parents)
    }

    pub(crate) fn describe_defect(&self, group: &Group, defect: Defect, log_start: Offset) -> ObjectDefect {
        let Group { before, link } = group;
        // Of a group that has partly expired, only the last object is known to be needed.
        let objects = if before.end < log_start { 1 } else { link.object.number - before.object.number };
        ObjectDefect {
            number: link.object.number,
            objects,
            offsets: before.end.max(log_start).min(link.end)..link.end,
            is_missing: defect == Defect::Missing,
            message: self.defective(link.object, defect, None).to_string(),
        }
    }
}
