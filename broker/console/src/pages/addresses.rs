//! The addresses that clients need.

use maud::{Markup, html};

use crate::call::Call;
use crate::view::table::{table, text};
use crate::view::text::visible;
use crate::view::widgets::card;

/// Each kind of client with its listener, its setting, and whether that is a URL and with which path.
const CLIENTS: [(&str, &str, &str, Option<&str>); 6] = [
    ("CLI and Rust SDK", "grpc", "CAUDAL_BROKERS", None),
    ("Kafka", "kafka", "bootstrap.servers", None),
    ("Schema registry", "registry", "schema.registry.url", Some("")),
    ("HTTP", "grpc", "POST or GET", Some("/v1/topics/TOPIC/records")),
    ("Pub/Sub", "grpc", "API endpoint", None),
    ("Kinesis", "kinesis", "AWS_ENDPOINT_URL_KINESIS", Some("")),
];

/// Those of this broker, through which clients find the others.
pub(super) fn section(call: &Call) -> Markup {
    let scheme = if call.context.has_tls() { "https" } else { "http" };
    let rows = CLIENTS.into_iter().flat_map(|(client, listener, setting, path)| {
        call.context.advertised(listener).iter().map(move |address| {
            let address = path.map_or_else(|| address.clone(), |path| format!("{scheme}://{address}{path}"));
            [html! { (client) }, html! { code { (setting) } }, html! { code.name { (visible(&address)) } }]
        })
    });
    let hint =
        html! { span.hint { "Broker " (call.context.node()) @if call.context.has_tls() { ", with TLS" } } };
    card(
        "Connect",
        hint,
        table("Client addresses", [text("Client"), text("Setting").wide(), text("Address")], rows),
    )
}
