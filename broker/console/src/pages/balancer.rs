//! Automatic repair and balancing, on the overview.

use caudal_broker_api::access::{Needs, Operation};
use caudal_display::duration::show_duration;
use caudal_display::size::show_size;
use caudal_proto::v1;
use maud::{Markup, html};
use tokio::time::timeout;

use crate::call::Call;
use crate::limits::BALANCER_WAIT;
use crate::view::table::{table, text};
use crate::view::text::{count, plural, prose, sentence, visible};
use crate::view::widgets::{Tone, badge, card};

/// Rows in the list of moves.
const MOVES_SHOWN: usize = 10;

/// `None` for a single broker, and while there is no controller or it runs an older release.
pub(super) async fn section(call: &Call, cluster: &v1::DescribeClusterResponse) -> Option<Markup> {
    if cluster.nodes.len() < 2 || cluster.control_leader.is_none() {
        return None;
    }
    let context = call.context.needing(Needs::Cluster(Operation::Describe));
    let status = timeout(BALANCER_WAIT, context.describe_balancer()).await.ok()?.ok()?;
    Some(render(&status))
}

fn render(status: &v1::DescribeBalancerResponse) -> Markup {
    let mode = match status.mode() {
        v1::BalancerMode::Manual => "manual",
        v1::BalancerMode::Repair => "repair",
        _ => "full",
    };
    let aside = html! {
        @if status.paused { (badge(Tone::Warning, "Paused")) }
        span.hint { "Mode: " (mode) " · " (plural(status.pinned_partitions, "pinned partition")) }
    };
    let is_busy = !status.moves.is_empty() || status.queued_moves > 0;
    let content = html! {
        ul.problems {
            @if is_busy || status.waits.is_empty() {
                li {
                    (badge(Tone::Neutral, &status.state))
                    div {
                        @if is_busy {
                            (plural(status.moves.len(), "move")) " running and " (count(status.queued_moves)) " queued"
                            @if status.remaining_bytes > 0 { ", with " (show_size(status.remaining_bytes)) " left to copy" } "."
                            @if let Some(ms) = status.remaining_ms { " That will take about " (show_duration(ms.cast_signed())) "." }
                        } @else { "No partition is moving." }
                        @if status.moves.len() > MOVES_SHOWN { " " code { "caudal cluster balancer status" } " lists all of them." }
                    }
                }
            }
            @for wait in &status.waits {
                li { (badge(if wait.needs_operator { Tone::Warning } else { Tone::Neutral }, &wait.kind)) div { (prose(&wait.text)) } }
            }
        }
        @if !status.moves.is_empty() { (moves(&status.moves)) }
    };
    card("Balancer", aside, content)
}

fn moves(moves: &[v1::BalancerMove]) -> Markup {
    let nodes = |nodes: &[i32]| html! { (nodes.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")) };
    let rows = moves.iter().take(MOVES_SHOWN).map(|it| {
        let progress = html! {
            @if !it.blocked.is_empty() {
                (badge(Tone::Warning, "Blocked")) div.hint { (sentence(&it.blocked)) }
            } @else if it.bytes > 0 {
                meter max=(it.bytes) value=(it.copied_bytes) aria-hidden="true" {}
                div.hint { (show_size(it.copied_bytes)) " of " (show_size(it.bytes)) }
            }
        };
        [
            html! { (visible(&it.topic)) ":" (it.partition) },
            nodes(&it.from_nodes),
            nodes(&it.to_nodes),
            html! { (it.reason) },
            progress,
        ]
    });
    table(
        "Moves",
        [text("Partition"), text("From").wide(), text("To"), text("Reason"), text("Progress")],
        rows,
    )
}
