//! The tiered storage of a topic.

use caudal_display::size::show_size;
use caudal_display::total::Total;
use caudal_proto::v1;
use maud::{Markup, html};

use super::groups::time_lag;
use super::totals::Totals;
use crate::view::table::{numeric, table, text};
use crate::view::text::count;
use crate::view::widgets::{Tone, badge, card, figures};

fn state(remote: v1::RemoteStatistics) -> Markup {
    if remote.failing { badge(Tone::Bad, "Failing") } else { badge(Tone::Good, "OK") }
}

pub(super) fn totals(totals: Totals, remote: v1::RemoteStatistics) -> Markup {
    let state =
        if totals.is_partial && !remote.failing { badge(Tone::Neutral, "Unknown") } else { state(remote) };
    figures(&[
        ("Remote size", &totals.size_of(remote.bytes)),
        ("Not uploaded", &totals.size_of(remote.pending_bytes)),
        ("Upload lag", &time_lag(totals.of(remote.upload_lag_ms))),
        ("Uploads", &state),
    ])
}

/// Empty unless one of the partitions is tiered.
pub(super) fn partitions<'a>(logs: impl Iterator<Item = &'a v1::PartitionStatistics>) -> Markup {
    let tiered: Vec<_> = logs.filter_map(|log| Some((log, log.remote?))).collect();
    let rows = tiered.iter().map(|(log, remote)| {
        [
            html! { (log.partition) },
            state(*remote),
            html! { (count(log.local_start)) },
            html! { (count(log.remote_end)) },
            html! { (show_size(remote.bytes)) },
            time_lag(Total::exact(remote.upload_lag_ms)),
        ]
    });
    let columns = [
        text("Partition"),
        text("Uploads"),
        numeric("Local start offset").wide(),
        numeric("Remote end offset").wide(),
        numeric("Remote size"),
        numeric("Upload lag"),
    ];
    match tiered.is_empty() {
        true => html! {},
        false => card("Tiered storage", html! {}, table("Tiered storage", columns, rows)),
    }
}
