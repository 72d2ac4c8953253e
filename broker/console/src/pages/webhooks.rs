//! The endpoints of signed webhooks, with the outcomes of their deliveries on all brokers.

use caudal_proto::v1::{self, WebhookOutcome, WebhookStatistics};
use maud::{Markup, html};

use crate::call::Call;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};
use crate::view::table::{numeric, table, text};
use crate::view::text::{count, known, ranges, sentence, time, visible};
use crate::view::widgets::{Tone, badge, empty, missing, name_link};

pub(crate) async fn page(call: &Call) -> Outcome {
    let request = v1::GetStatisticsRequest { webhooks: true, ..Default::default() };
    let statistics = call.context.statistics(request).await?;
    let endpoints =
        statistics.webhooks.chunk_by(|one, other| one.endpoint == other.endpoint && one.topic == other.topic);
    let body = html! {
        (missing(&statistics.missing))
        @for shares in endpoints { (endpoint(call, shares)) }
        @if statistics.webhooks.is_empty() {
            (empty("No webhook endpoints to show", html! {
                p {
                    "An endpoint verifies the signature of each delivery, and writes it to a topic. Add a section "
                    code { "[webhook.NAME]" } " to the configuration of each broker. You see the endpoints whose topics you may describe."
                }
            }))
        } @else {
            p.hint { "Each broker counts from its last start." }
        }
    };
    Ok(Page { refreshes: true, ..Page::new(Section::Webhooks, "Webhooks", body) }.into())
}

/// The sum of the brokers' counts, with the newest of their deliveries.
fn merged<'a>(outcomes: impl Iterator<Item = &'a WebhookOutcome> + Clone) -> WebhookOutcome {
    let newest = outcomes.clone().max_by_key(|outcome| outcome.last_ms).cloned().unwrap_or_default();
    WebhookOutcome { count: outcomes.map(|outcome| outcome.count).sum(), ..newest }
}

/// `shares` has an item for each broker with this endpoint.
fn endpoint(call: &Call, shares: &[WebhookStatistics]) -> Markup {
    let WebhookStatistics { endpoint, scheme, topic, .. } = &shares[0];
    let stored = merged(shares.iter().filter_map(|share| share.stored.as_ref()));
    let failed = merged(shares.iter().filter_map(|share| share.failed.as_ref()));
    let rejected = merged(shares.iter().filter_map(|share| share.rejected.as_ref()));
    let state = if failed.last_ms > stored.last_ms {
        badge(Tone::Bad, "Last signed delivery failed")
    } else if rejected.last_ms > stored.last_ms {
        badge(Tone::Warning, "Last delivery rejected")
    } else if stored.count > 0 {
        badge(Tone::Good, "Last delivery stored")
    } else {
        badge(Tone::Neutral, "No deliveries")
    };
    let nodes: Vec<i32> = shares.iter().map(|share| share.node_id).collect();
    let columns = [text("Outcome"), numeric("Deliveries"), text("Last (UTC)").wide(), text("Last error")];
    let rows = [
        row("Stored", "Written to the topic", &stored),
        row("Failed", "Signed, but not stored", &failed),
        row("Rejected", "Signature not verified", &rejected),
    ];
    html! {
        section.card.endpoint aria-label=(endpoint) {
            header {
                div {
                    div.title { h2.name { (endpoint) } span.tag { (scheme) } (state) }
                    div.hint { code.name { "/v1/webhooks/" (endpoint) } " on broker" @if nodes.len() > 1 { "s" } " " (ranges(&nodes)) }
                }
                div.actions {
                    span.hint { "Topic " (name_link(topic, call.options.topic_url(topic, ""))) }
                    a.button.small href=(call.options.topic_url(topic, "/queues")) { "Its queues" }
                }
            }
            (table(&format!("Deliveries to {endpoint}"), columns, rows))
        }
    }
}

fn row(label: &str, meaning: &str, outcome: &WebhookOutcome) -> [Markup; 4] {
    [
        html! { b { (label) } div.hint.wide { (meaning) } },
        html! { (count(outcome.count)) },
        known((outcome.count > 0).then(|| time(outcome.last_ms))),
        html! {
            @if !outcome.last_reason.is_empty() {
                @if outcome.last_message.is_empty() { span.faint { "The message requires the read permission on the topic." } }
                @else { span.name { (visible(&sentence(&outcome.last_message))) } }
                div.hint.name { (outcome.last_reason) }
            }
        },
    ]
}
