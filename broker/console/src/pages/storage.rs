//! The tiered storage of a topic.

use caudal_display::size::show_size;
use caudal_proto::v1;
use maud::{Markup, html};

use super::groups::time_lag;
use crate::view::table::{numeric, table, text};
use crate::view::text::count;
use crate::view::widgets::{Tone, badge, card, figures};

fn upload_lag(remote: v1::RemoteStatistics) -> Markup {
    time_lag(i64::try_from(remote.upload_lag_ms).ok())
}

fn state(remote: v1::RemoteStatistics) -> Markup {
    if remote.failing { badge(Tone::Bad, "Failing") } else { badge(Tone::Good, "OK") }
}

pub(super) fn totals(remote: v1::RemoteStatistics) -> Markup {
    figures(&[
        ("Remote size", &show_size(remote.bytes)),
        ("Not uploaded", &show_size(remote.pending_bytes)),
        ("Upload lag", &upload_lag(remote)),
        ("Uploads", &state(remote)),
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
            upload_lag(*remote),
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
