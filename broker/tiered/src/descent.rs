//! Follows links from the head to an object, also past headers that are missing or damaged.

use std::sync::Arc;

use caudal_broker_base::ids::{Offset, Term};
use caudal_broker_log::{Head, Link, ObjectId, TermEnd};

use crate::limits::PREDECESSORS_MAX;
use crate::names::rank_prefix;
use crate::{Defect, Error, Header, Name, Objects};

/// The consecutive objects that a link summarizes. The header of the last one is their index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Group {
    /// The link to the objects before them; all zeros if there are none.
    pub before: Link,
    pub link: Link,
}

impl Group {
    /// The whole history.
    pub fn of(head: &Head) -> Group {
        Group { before: Link::default(), link: head.link }
    }

    pub fn is_single(&self) -> bool {
        self.link.object.number.saturating_sub(self.before.object.number) <= 1
    }

    /// The smaller groups that its index lists, in order. They hold all of its objects but the last.
    pub fn parts<'a>(&self, index: &'a Header) -> impl Iterator<Item = Group> + use<'a> {
        let outside = index.links.partition_point(|link| link.object.number <= self.before.object.number);
        index.links[outside..]
            .iter()
            .scan(self.before, |before, &link| Some(Group { before: std::mem::replace(before, link), link }))
    }
}

/// One object, or the consecutive ones that only an unreadable index lists.
pub(crate) struct Leaf {
    pub(crate) group: Group,
    /// The header of its last object, if that was needed as an index.
    pub(crate) index: Option<Arc<Header>>,
    /// Whether only a listing names the object. It may then be an orphan that hides the loss of the committed one.
    pub(crate) is_guess: bool,
}

impl Objects<'_> {
    /// The objects of the wanted groups in order, and the head. It reads one header for every 64 objects.
    ///
    /// Below an unreadable index, the last object comes from a listing and may be an orphan. `committed` may know better.
    pub(crate) fn leaves(
        &self,
        head: &Head,
        is_wanted: impl Fn(&Group) -> bool,
        committed: impl Fn(&Group) -> Option<Link>,
    ) -> impl Iterator<Item = Result<Leaf, Error>> {
        let mut stack = vec![Leaf { group: Group::of(head), index: None, is_guess: false }];
        std::iter::from_fn(move || {
            loop {
                let leaf = stack.pop()?;
                if leaf.index.is_some() || leaf.group.is_single() {
                    return Some(Ok(leaf));
                }
                let index = match self.index(&leaf.group) {
                    Ok(index) => index,
                    Err(error) => return Some(Err(error)),
                };
                let mut parts: Vec<Group> = leaf.group.parts(&index).collect();
                let mut guess = None;
                if let Some(last) = parts.last_mut().filter(|_| index.defect.is_some()) {
                    match committed(last) {
                        Some(link) => last.link = link,
                        None => guess = Some(*last),
                    }
                }
                let before = parts.last().map_or(leaf.group.before, |part| part.link);
                stack.push(Leaf { group: Group { before, ..leaf.group }, index: Some(index), ..leaf });
                for group in parts.into_iter().rev().filter(&is_wanted) {
                    stack.push(Leaf { group, index: None, is_guess: guess == Some(group) });
                }
            }
        })
    }

    /// The index of a group. If that is missing or damaged, the result has a [`Header::defect`], and the links of the newest
    /// readable predecessor.
    pub fn index(&self, group: &Group) -> Result<Arc<Header>, Error> {
        let defect = match self.header(&group.link) {
            Err(Error::Object { defect: defect @ (Defect::Missing | Defect::Damaged), .. }) => Some(defect),
            header => return header,
        };
        let links = if group.is_single() { Vec::new() } else { self.links_from_listing(group)? };
        let first = links.last().unwrap_or(&group.before).end;
        Ok(Arc::new(Header { own: group.link, links, first, defect, ..Header::default() }))
    }

    fn links_from_listing(&self, Group { before, link }: &Group) -> Result<Vec<Link>, Error> {
        let (last, numbers) = (link.object, before.object.number + 1..link.object.number);
        let inside = |name| match name {
            Name::Object(id) if id.epoch <= last.epoch && numbers.contains(&id.number) => Some(id),
            _ => None,
        };
        let ids: Vec<ObjectId> =
            self.list(&rank_prefix(before.object))?.into_iter().filter_map(inside).collect();
        for &id in ids.iter().rev().take(PREDECESSORS_MAX) {
            let Header { own, mut links, .. } = match self.open(id) {
                Err(Error::Object { .. }) => continue,
                header => header?,
            };
            // An orphan of the same epoch has committed records. One of an earlier epoch may have records that a recovery
            // has discarded, but its links are committed.
            let is_parent =
                id.number + 1 == last.number && ids.iter().filter(|it| it.number == id.number).count() == 1;
            links.extend((id.epoch == last.epoch || is_parent).then_some(own));
            links.retain(|earlier| earlier.end <= link.end);
            return Ok(links);
        }
        Ok(Vec::new())
    }

    /// The first object for which `is_reached` holds. It must hold for all later objects too, and for the head.
    pub(crate) fn first_where(
        &self,
        head: &Head,
        is_reached: impl Fn(&Link) -> bool,
    ) -> Result<Group, Error> {
        let mut group = Group::of(head);
        while !group.is_single() {
            let index = self.index(&group)?;
            let Some(part) = group.parts(&index).find(|part| is_reached(&part.link)) else {
                return Ok(Group { before: *index.links.last().unwrap_or(&group.before), link: index.own });
            };
            group = part;
        }
        Ok(group)
    }

    /// The header of the object that covers an offset, which must lie between the head's log start and its end. It may have a
    /// [`Header::defect`].
    pub fn find(&self, head: &Head, offset: Offset) -> Result<Arc<Header>, Error> {
        self.index(&self.first_where(head, |link| link.end > offset)?)
    }

    /// The end of `term`, at or after `log_start`; `None` if the objects have no later term.
    pub fn end_of_term(&self, head: &Head, log_start: Offset, term: Term) -> Result<Option<TermEnd>, Error> {
        let is_later = |link: &Link| link.term > term && link.end > log_start;
        if !is_later(&head.link) {
            return Ok(None);
        }
        let group = self.first_where(head, is_later)?;
        let header = self.index(&group)?;
        let mut newest = group.before.term;
        for (later, start) in [(newest, log_start)].into_iter().chain(header.terms.iter().copied()) {
            if later > term {
                return Ok(Some(TermEnd { term: newest.min(term), next_offset: start.max(log_start) }));
            }
            newest = later;
        }
        // The header is unreadable. An end that is too low would make consumers rewind.
        Ok(Some(TermEnd { term, next_offset: header.own.end }))
    }
}
