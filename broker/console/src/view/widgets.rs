//! Cards, badges, notices and the other small parts of pages.

use caudal_proto::v1::{MissingBroker, PartitionError};
use maud::{Markup, Render, html};

use super::icons::Icon;
use super::text::{plural, prose, sentence, visible};
use crate::url::Url;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    Bad,
    Warning,
    Neutral,
    Good,
}

impl Tone {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Tone::Bad => "bad",
            Tone::Warning => "warning",
            Tone::Neutral => "neutral",
            Tone::Good => "good",
        }
    }
}

pub(crate) fn badge(tone: Tone, label: &str) -> Markup {
    html! { span.badge.(tone.class()) { (label) } }
}

pub(crate) fn notice(tone: Tone, content: Markup) -> Markup {
    let (icon, role) = match tone {
        Tone::Bad => (Icon::WARNING, "alert"),
        Tone::Warning => (Icon::WARNING, "status"),
        Tone::Neutral => (Icon::INFO, "status"),
        Tone::Good => (Icon::GOOD, "status"),
    };
    html! { div.notice.(tone.class()) role=(role) { (icon) div { (content) } } }
}

/// A notice with a message of the broker.
pub(crate) fn message(tone: Tone, message: &str) -> Markup {
    notice(tone, visible(&sentence(message)))
}

/// Names the brokers that did not contribute to the statistics on a page.
pub(crate) fn missing(brokers: &[MissingBroker]) -> Markup {
    html! {
        @for broker in brokers {
            (message(Tone::Warning, &format!("the statistics of broker {} are missing: {}", broker.node_id, broker.reason)))
        }
    }
}

/// Says that a list lacks the `items` of the coordinators that have not responded. Their errors tend to have one cause.
pub(crate) fn incomplete(items: &str, errors: &[PartitionError]) -> Markup {
    let Some((first, others)) = errors.split_first() else { return html! {} };
    let content = html! {
        b { "Some " (items) " may be missing." } " " (prose(&first.message))
        @if !others.is_empty() { " " (plural(others.len(), "more coordinator")) " did not respond." }
    };
    notice(Tone::Warning, content)
}

/// A link to a topic, a group or a transaction.
pub(crate) fn name_link(name: &str, url: Url) -> Markup {
    html! { a.name href=(url) { (visible(name)) } }
}

/// Takes the place of a list without items. `next` says what to do.
pub(crate) fn empty(title: &str, next: Markup) -> Markup {
    html! { div.card.empty { h2 { (visible(title)) } (next) } }
}

/// A card with a heading, and with `aside` on the right of it.
pub(crate) fn card(title: &str, aside: Markup, content: Markup) -> Markup {
    html! { section.card aria-label=(title) { header { h2 { (title) } div.actions { (aside) } } (content) } }
}

/// A row of headline numbers.
pub(crate) fn figures(figures: &[(&str, &dyn Render)]) -> Markup {
    html! { dl.figures.card { @for (label, value) in figures { div { dt { (label) } dd { (value.render()) } } } } }
}

pub(crate) fn tabs(label: &str, current: &str, tabs: &[(&str, Url)]) -> Markup {
    html! {
        nav.tabs aria-label=(label) {
            @for (name, url) in tabs { a href=(url) aria-current=[(*name == current).then_some("page")] { (name) } }
        }
    }
}

/// A shell command with a button that copies it.
pub(crate) fn command(text: &str) -> Markup {
    html! { div.command { pre { code { (text) } } (copy_button("Copy the command")) } }
}

/// Copies the text of the `pre` element next to it.
pub(crate) fn copy_button(label: &str) -> Markup {
    html! { button.small.scripted type="button" data-copy aria-label=(label) { "Copy" } }
}
