//! Changes. Each has a form, a preview with its dry run and its equivalent command, and a result.
//!
//! The submitted `step` selects among them. A change is applied only with `step=apply`, only if a new dry run has the
//! [`Effect`] that the preview showed, and, if it deletes data, only if the user has typed the name.

pub(crate) mod alter;
mod command;
pub(crate) mod create;
pub(crate) mod create_queue;
pub(crate) mod delete;
mod effect;
mod losses;
pub(crate) mod produce;
pub(crate) mod queue;
pub(crate) mod redrive;
pub(crate) mod register;
pub(crate) mod seek;
pub(crate) mod trim;

use std::sync::Arc;

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Operation;
use caudal_broker_api::topics::{Topic, topic_id_bytes};
use caudal_display::escape::escaped;
use http::StatusCode;
use maud::{Markup, html};

pub(crate) use self::command::Command;
use self::effect::{Effect, Offsets};
use crate::call::Call;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::{Failure, Outcome};
use crate::url::Url;
use crate::view::layout::{Page, Section};
use crate::view::table::{Column, table};
use crate::view::text::{plural, visible};
use crate::view::widgets::{Tone, command, message, notice};

/// The hint of a field that takes a time.
const TIME_HINT: &str = "A time in UTC such as 2026-11-25 08:00, a relative time such as -7d, or now.";

struct Change<'a> {
    call: &'a Call,
    section: Section,
    /// The heading, and the label of the button that applies the change.
    title: &'a str,
    /// The last of them is where cancelling leads.
    parents: Vec<(String, Url)>,
    action: Url,
    /// `None` if there is nothing to enter, and the preview is the first step.
    fields: Option<Markup>,
    /// The preview may be skipped, because the change only adds something.
    is_harmless: bool,
}

impl<'a> Change<'a> {
    fn of_topic(call: &'a Call, title: &'a str, page: &str, fields: Option<Markup>) -> Change<'a> {
        let url = |page| call.options.topic_url(&call.topic, page);
        let parents = vec![("Topics".to_owned(), call.options.url("/topics")), (call.topic.clone(), url(""))];
        Change {
            call,
            section: Section::Topics,
            title,
            parents,
            action: url(page),
            fields,
            is_harmless: false,
        }
    }

    fn of_group(call: &'a Call, title: &'a str, page: &str, fields: Option<Markup>) -> Change<'a> {
        let id = call.parameters.text("id");
        let url = |page| call.options.group_url(id, page);
        let parents = vec![("Groups".to_owned(), call.options.url("/groups")), (id.to_owned(), url(""))];
        Change {
            call,
            section: Section::Groups,
            title,
            parents,
            action: url(page),
            fields,
            is_harmless: false,
        }
    }

    /// `run` validates the change if its argument is true, and otherwise applies it.
    async fn respond<F: Future<Output = Result<Effect, Failure>>>(self, run: impl Fn(bool) -> F) -> Outcome {
        let step = if self.call.is_post { self.call.parameters.text("step") } else { "edit" };
        if step == "edit" && self.fields.is_some() {
            return Ok(self.page(None, self.form()).into());
        }
        let result = match run(true).await {
            Ok(effect) if step != "apply" => return Ok(self.page(None, self.preview(&effect)).into()),
            Ok(effect) => match effect.check(&self.call.parameters, self.is_harmless) {
                Ok(()) => run(false).await,
                Err(failure) => return Ok(self.page(Some(&failure), self.preview(&effect)).into()),
            },
            Err(failure) => Err(failure),
        };
        match result {
            Ok(effect) => Ok(self.page(None, done(&effect)).into()),
            Err(failure) if self.fields.is_some() => Ok(self.page(Some(&failure), self.form()).into()),
            Err(failure) => Ok(self.page(Some(&failure), html! { div.buttons { (self.cancel()) } }).into()),
        }
    }

    fn page(&self, failure: Option<&Failure>, content: Markup) -> Page {
        let body = html! {
            div.change {
                @if let Some(failure) = failure { (message(Tone::Bad, &failure.message)) }
                (content)
            }
        };
        let status = failure.map_or(StatusCode::OK, |failure| failure.status);
        Page { status, parents: self.parents.clone(), ..Page::new(self.section, self.title, body) }
    }

    fn cancel(&self) -> Markup {
        html! { @if let Some((_, url)) = self.parents.last() { a.button.quiet href=(url) { "Cancel" } } }
    }

    fn form(&self) -> Markup {
        html! {
            form.card.fields method="post" action=(self.action) {
                @if let Some(fields) = &self.fields { (fields) }
                div.buttons {
                    // Enter in a field presses the first button, which must not change anything.
                    button.primary[!self.is_harmless] name="step" value="preview" { "Preview" }
                    @if self.is_harmless { button.primary name="step" value="apply" { (self.title) } }
                    (self.cancel())
                }
            }
        }
    }

    fn preview(&self, effect: &Effect) -> Markup {
        let pins = effect.pins();
        let is_pinned = |name: &str| pins.iter().any(|(pinned, _)| *pinned == name);
        let kept = self
            .call
            .parameters
            .all()
            .filter(|(name, _)| !matches!(*name, "step" | "confirm" | "id") && !is_pinned(name));
        let pinned = pins.iter().map(|(name, value)| (*name, value.as_str()));
        let tone = if effect.confirm.is_some() { Tone::Warning } else { Tone::Neutral };
        html! {
            (notice(tone, html! { b { "Dry run. " } (visible(format!("{} {}", effect.will, effect.estimate).trim())) }))
            (effect.details)
            (equivalent(effect))
            form.fields.card[effect.confirm.is_some()] method="post" action=(self.action) {
                @for (name, value) in kept.chain(pinned) { input type="hidden" name=(name) value=(value); }
                @if let Some(name) = &effect.confirm {
                    div.field {
                        label for="confirm" { "Type " code.name { (escaped(name)) } " to confirm" }
                        input #confirm name="confirm" required autocomplete="off" autocapitalize="none" spellcheck="false";
                    }
                }
                div.buttons {
                    button.primary.danger[effect.confirm.is_some()] name="step" value="apply" { (self.title) }
                    @if self.fields.is_some() { button name="step" value="edit" formnovalidate { "Back" } }
                    (self.cancel())
                }
            }
        }
    }
}

fn equivalent(effect: &Effect) -> Markup {
    html! { section.equivalent aria-label="Equivalent command" { h2 { "Equivalent command" } (command(&effect.command)) } }
}

fn done(effect: &Effect) -> Markup {
    html! {
        (notice(effect.tone, visible(&effect.did)))
        (effect.details)
        (equivalent(effect))
        div.buttons data-done {
            @for (at, (label, url)) in effect.next.iter().enumerate() { a.button.primary[at == 0] href=(url) { (label) } }
        }
    }
}

/// The topic of a request, provided that it is still the one that the form was loaded for.
struct Target {
    topic: Arc<Topic>,
    /// Fails if the topic is replaced from now on.
    context: RequestContext,
    pin: (&'static str, String),
}

impl Target {
    fn find(call: &Call, operation: Operation) -> Result<Target, Failure> {
        let context = call.topics(operation);
        let topic = context.topic_by_name(&call.topic)?;
        let id = topic_id_bytes(topic.id);
        if call.parameters.get("topic_id").is_some_and(|submitted| submitted != hex::encode(&id)) {
            return Err(Failure::recreated(&call.topic));
        }
        Ok(Target {
            context: context.with_topic_id(&call.topic, &id)?,
            topic,
            pin: ("topic_id", hex::encode(&id)),
        })
    }
}

/// The effect on each partition, up to a page of them.
fn partition_table(columns: [Column; 4], rows: impl ExactSizeIterator<Item = [Markup; 4]>) -> Markup {
    let more = rows.len().saturating_sub(ROWS_PER_PAGE);
    html! {
        div.card {
            (table("Partitions", columns, rows.take(ROWS_PER_PAGE)))
            @if more > 0 { p.blank { "And " (plural(more, "more partition")) "." } }
        }
    }
}

/// The only result of a request with one item.
fn only<T>(results: Vec<T>) -> Result<T, Failure> {
    let missing = || Failure::new(StatusCode::INTERNAL_SERVER_ERROR, "the broker's response has no result");
    results.into_iter().next().ok_or_else(missing)
}
