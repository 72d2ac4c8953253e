//! The texts of a file in which a map precedes a nested message (ADR 46).
//!
//! A map declares a hidden entry message. Most writers *count* those in a record's message indexes, but Java's normalizing
//! serializer *skips* them. An id has one numbering for ever, and its served text means that numbering to every reader.

use std::collections::BTreeSet;

use prost_reflect::{FileDescriptor, MessageDescriptor};

use super::print::{self, Entries};
use super::source;
use crate::Reference;

/// Follows the name of an entry in the name of the empty message that keeps its position.
pub(super) const PLACEHOLDER: &str = "Placeholder";

/// The forms that only such a file has.
#[derive(Debug)]
pub struct MapForms {
    /// Whether the parsed text counts entries. A text that only says `map<>` skips them.
    pub counts_entries: bool,
    /// Whether the parsed text is a descriptor or has placeholders, so that its sender counts even if it normalizes.
    pub always_counts: bool,
    /// The normalized text that skips entries.
    pub skipping: String,
    /// Counts entries, and compiles with `protoc`. `None` if the name of a placeholder is taken.
    pub(super) with_placeholders: Option<String>,
}

/// Whether a text has `option map_entry`, which `protoc` rejects.
pub fn spells_out_entries(text: &str) -> bool {
    text.match_indices("map_entry").any(|(at, word)| {
        text[..at].trim_end().ends_with("option") && text[at + word.len()..].trim_start().starts_with('=')
    })
}

/// Whether this text may be a served form.
pub fn has_placeholders(text: &str) -> bool {
    text.contains("EntryPlaceholder")
}

pub(super) fn counts_entries(text: &str) -> bool {
    spells_out_entries(text) || has_placeholders(text) || source::descriptor(text).is_some()
}

impl MapForms {
    /// `file` is compiled from `canonical`, which was printed from `text`.
    pub(super) fn of(
        file: &FileDescriptor,
        text: &str,
        canonical: &str,
        references: &[Reference<'_>],
    ) -> Option<MapForms> {
        if !spells_out_entries(canonical) {
            return None;
        }
        let compile = |text: &str| source::compile(text, references, true).ok();
        // Printed again, so that it is also its own canonical form in older releases.
        let skipping = print::file(&compile(&print::portable(file, Entries::Skipped))?, true);
        let with_placeholders =
            Some(print::portable(file, Entries::Placeholders)).filter(|text| compile(text).is_some());
        let always_counts = has_placeholders(text) || source::descriptor(text).is_some();
        Some(MapForms { counts_entries: counts_entries(text), always_counts, skipping, with_placeholders })
    }

    pub(super) fn memory(&self) -> usize {
        self.skipping.capacity() + self.with_placeholders.as_ref().map_or(0, String::capacity)
    }
}

/// The full names of the empty messages that only keep the position of a map's entry.
pub(super) fn placeholders(file: &FileDescriptor) -> BTreeSet<String> {
    let pool = file.parent_pool();
    let is_placeholder = |message: &MessageDescriptor| {
        let (proto, entry) = (message.descriptor_proto(), message.full_name().strip_suffix(PLACEHOLDER));
        entry.and_then(|name| pool.get_message_by_name(name)).is_some_and(|entry| entry.is_map_entry())
            && *proto == prost_types::DescriptorProto { name: proto.name.clone(), ..Default::default() }
    };
    let mut names: BTreeSet<String> =
        pool.all_messages().filter(is_placeholder).map(|it| it.full_name().to_owned()).collect();
    if !names.is_empty() {
        for message in pool.all_messages() {
            for kind in message.fields().map(|field| field.kind()) {
                if let Some(used) = kind.as_message() {
                    names.remove(used.full_name());
                }
            }
        }
    }
    names
}

/// Moves each entry to the position of its placeholder.
pub(super) fn without_placeholders(
    messages: Vec<MessageDescriptor>,
    placeholders: &BTreeSet<String>,
) -> Vec<MessageDescriptor> {
    if placeholders.is_empty() {
        return messages;
    }
    let replace = |message: MessageDescriptor| match message.full_name() {
        name if placeholders.contains(name) => {
            message.parent_pool().get_message_by_name(name.strip_suffix(PLACEHOLDER)?)
        }
        name if placeholders.contains(&format!("{name}{PLACEHOLDER}")) => None,
        _ => Some(message.clone()),
    };
    messages.into_iter().filter_map(replace).collect()
}
