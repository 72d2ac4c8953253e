//! The audit log: the newest records of its topic, as a table.

use caudal_broker_api::access::{Needs, Operation};
use caudal_broker_api::errors::{AccessRefusal, Refusal};
use http::StatusCode;
use maud::{Markup, html};
use serde::Deserialize;

use super::records::coverage;
use super::security;
use crate::call::Call;
use crate::limits::RECORDS_PER_PAGE;
use crate::reply::Outcome;
use crate::scan::filter::Filter;
use crate::scan::{Cursor, Origin, Query};
use crate::view::table::{filter, numeric, table, text};
use crate::view::text::{count, known, time, visible};
use crate::view::widgets::{Tone, badge, empty};

pub(super) const TOPIC: &str = "__audit";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Event {
    time_ms: i64,
    event: String,
    user: String,
    address: Option<String>,
    listener: String,
    what: String,
    count: u64,
}

pub(crate) async fn page(call: &Call) -> Outcome {
    let query = Query {
        cursor: Cursor::parse(call.parameters.text("cursor"))?,
        earlier: coverage::earlier(&call.parameters)?,
        filter: Filter::parse(call.parameters.text("q").trim(), "text", "value")?,
        ..Query::new(Origin::Newest, RECORDS_PER_PAGE)
    };
    let found = match query.run(call, TOPIC).await {
        Ok(found) => found,
        Err(failure) if failure.status != StatusCode::NOT_FOUND => {
            return Ok(security::failed(call, "Audit log", failure));
        }
        Err(_) => {
            let users = call.context.needing(Needs::Access(Operation::Describe)).users_and_acls();
            let content = match users {
                Err(Refusal::Access(AccessRefusal::SecurityDisabled)) => security::disabled(),
                _ => {
                    empty("No events yet", html! { p { "Logins, denied requests and changes appear here." } })
                }
            };
            return Ok(security::page(call, "Audit log", content).into());
        }
    };
    let rows = found.records.iter().map(|(_, record)| {
        row(&serde_json::from_slice(record.value.as_deref().unwrap_or_default()).unwrap_or_default())
    });
    let list = call.options.url("/audit");
    let columns =
        [text("Time (UTC)"), text("Event"), text("User"), text("Details"), numeric("Client").wide()];
    let content = html! {
        (coverage::errors(&found))
        div.card {
            header {
                (filter("Search events", list.clone(), &call.parameters))
                a href=(call.options.topic_url(TOPIC, "")) { "Open the topic" }
            }
            (coverage::summary(&found, &query))
            @if !found.records.is_empty() { (table("Audit log", columns, rows)) }
            @else { div.blank { (coverage::nothing_yet(&found, &query).unwrap_or_else(|| html! { "No event matches." })) } }
            (coverage::links(&found, &query, list.keeping(&call.parameters, &["q"])))
        }
    };
    Ok(security::page(call, "Audit log", content).into())
}

fn row(event: &Event) -> [Markup; 5] {
    let kind = match &*event.event {
        "login" => badge(Tone::Good, "Login"),
        "login-failed" => badge(Tone::Bad, "Login failed"),
        "refused" => badge(Tone::Bad, "Denied"),
        "changed" => badge(Tone::Neutral, "Change"),
        other => badge(Tone::Warning, other),
    };
    [
        time(event.time_ms),
        kind,
        known((!event.user.is_empty()).then(|| visible(&event.user))),
        html! { span.name { (visible(&event.what)) } @if event.count > 1 { " " span.tag { (count(event.count)) " times" } } },
        html! { (known(event.address.as_ref())) " " span.faint { (event.listener) } },
    ]
}
