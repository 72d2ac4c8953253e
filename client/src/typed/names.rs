//! Chooses the names under which a type receives the fields of a record.
//!
//! The reader's names have precedence. But the latest version may be newer than the application, so a type that lacks a field's
//! new name still receives it under the old one.

use std::collections::BTreeSet;

use caudal_schema::value::{Member, Origin, Value};

use super::attempts::{Attempt, Choice};

/// A key and a value for the type.
#[derive(Clone, Copy)]
pub(super) struct Entry<'de> {
    pub(super) name: &'de str,
    pub(super) value: &'de Value<'de>,
    pub(super) origin: Origin,
    /// It repeats an earlier entry under another name.
    pub(super) is_repeat: bool,
}

impl<'de> Entry<'de> {
    pub(super) fn new(name: &'de str, value: &'de Value<'de>) -> Entry<'de> {
        Entry { name, value, origin: Origin::Written, is_repeat: false }
    }

    fn of(name: &'de str, member: &'de Member<'de>) -> Entry<'de> {
        Entry { origin: member.origin, ..Entry::new(name, &member.value) }
    }
}

/// The entries for a struct with these fields, or for an enum with these variants.
pub(super) fn for_fields<'de>(
    members: &'de [Member<'de>],
    fields: &[&str],
    attempt: &Attempt,
) -> Vec<Entry<'de>> {
    let mut entries = Vec::with_capacity(members.len());
    // The other names that could be used, each with its rank and its member.
    let mut candidates = Vec::new();
    for (at, member) in members.iter().enumerate() {
        let has_other_names = member.written_name.is_some() || !member.aliases.is_empty();
        if member.origin == Origin::Written && (!has_other_names || fields.contains(&&*member.name)) {
            entries.push((at, Entry::of(&member.name, member)));
            continue;
        }
        let is_absent = matches!(member.origin, Origin::Default | Origin::Unset);
        let names = [&*member.name].into_iter().chain(member.written_name).map(|name| (false, name));
        for (is_alias, name) in names.chain(member.aliases.iter().map(|alias| (true, *alias))) {
            if fields.contains(&name) && !(is_absent && attempt.omits(name)) {
                // If a name has passed to another field, only a pinned version shows that the type means the reader's.
                candidates.push(((is_alias, is_absent != attempt.is_pinned), at, name));
            }
        }
        if member.origin == Origin::Written {
            // As a last resort, the type ignores or denies the field.
            candidates.push(((true, true), at, &member.name));
        }
    }
    candidates.sort_by_key(|(rank, ..)| *rank);
    for (_, at, name) in candidates {
        if entries.iter().all(|(other, entry)| *other != at && entry.name != name) {
            entries.push((at, Entry::of(name, &members[at])));
        }
    }
    // An absent field without a value only reserves its name. The type decides what its absence means.
    entries.retain(|(_, entry)| !matches!((entry.origin, entry.value), (Origin::Unset, Value::Null)));
    // Defaults come last, so that it is the default that fails if `serde(alias)` maps two names to one field.
    entries.sort_by_key(|(at, entry)| (matches!(entry.origin, Origin::Default | Origin::Unset), *at));
    entries.into_iter().map(|(_, entry)| entry).collect()
}

/// The entries for a type that does not name its fields.
pub(super) fn for_any<'de>(members: &'de [Member<'de>], attempt: &Attempt) -> Vec<Entry<'de>> {
    let is_reserved = |member: &&Member<'_>| match member.origin {
        Origin::Written => true,
        Origin::WriterOnly => false,
        Origin::Default | Origin::Unset => attempt.is_pinned,
    };
    let reserved: BTreeSet<&str> = members.iter().filter(is_reserved).map(|member| &*member.name).collect();
    let mut entries = Vec::with_capacity(members.len());
    for member in members {
        let name = &*member.name;
        let is_included = match member.origin {
            Origin::Written => member.written_name.is_none() || attempt.offers(name),
            Origin::WriterOnly => !reserved.contains(name),
            Origin::Default => attempt.offers(name),
            Origin::Unset => false,
        };
        if is_included {
            entries.push(Entry::of(name, member));
        }
        if let Some(written) = member.written_name
            && !reserved.contains(written)
            && (!is_included
                || (!attempt.is_pinned && !attempt.rejects_repeats.get() && attempt.offers(written)))
        {
            entries.push(Entry { is_repeat: is_included, ..Entry::of(written, member) });
        }
        for alias in member.aliases.iter().copied() {
            let is_new = member.written_name != Some(alias) && !reserved.contains(alias);
            if is_included && is_new && attempt.chooses(Choice::Aliases) {
                entries.push(Entry { is_repeat: true, ..Entry::of(alias, member) });
            }
        }
    }
    entries
}
