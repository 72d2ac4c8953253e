//! Prometheus metrics, with one series for each table.

use std::sync::atomic::Ordering::Relaxed;

use hyper::StatusCode;

use crate::http::{Request, Response, response};
use crate::service::TableState;

/// The name after `caudal_lake_`, the description, and the value. Counters are the names that end in `_total`.
type Family = (&'static str, &'static str, fn(&TableState) -> u64);

const FAMILIES: &[Family] = &[
    ("up", "1 unless the table has failed.", |table| u64::from(!table.has_failed.load(Relaxed))),
    ("partitions", "Partitions assigned to this process.", |table| table.counters.partitions.load(Relaxed)),
    ("lag_records", "Unread offsets of the assigned partitions.", |table| table.counters.lag.load(Relaxed)),
    ("live_files", "Data and delete files of the table.", |table| table.counters.live_files.load(Relaxed)),
    ("last_commit_timestamp_seconds", "Time of the last commit.", |table| {
        table.counters.last_commit_ms.load(Relaxed) / 1_000
    }),
    ("records_read_total", "Records read.", |table| table.counters.records_read.load(Relaxed)),
    ("records_committed_total", "Records committed.", |table| table.counters.records_committed.load(Relaxed)),
    ("dead_letters_total", "Records that could not be decoded.", |table| {
        table.counters.dead_letters.load(Relaxed)
    }),
    ("rest_rows_total", "Rows with a value in _rest.", |table| table.counters.unfit_values.load(Relaxed)),
    ("sibling_columns", "Additional columns of fields that have several types.", |table| {
        table.counters.caveats().siblings.values().flatten().count() as u64
    }),
    ("commits_total", "Commits of new records.", |table| table.counters.commits.load(Relaxed)),
    ("conflicts_total", "Commits that another writer overtook.", |table| {
        table.counters.conflicts.load(Relaxed)
    }),
    ("merges_total", "Merges of small files.", |table| table.counters.merges.load(Relaxed)),
    ("failures_total", "Operations that failed and were retried.", |table| {
        table.counters.failures.load(Relaxed)
    }),
];

pub(crate) fn respond(tables: &[TableState], request: &Request) -> Response {
    if request.uri().path() == "/metrics" {
        response(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", page(tables))
    } else {
        response(StatusCode::NOT_FOUND, "text/plain", "The metrics are at /metrics.\n".to_owned())
    }
}

fn page(tables: &[TableState]) -> String {
    let mut page = String::new();
    for (name, help, value) in FAMILIES {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        page += &format!("# HELP caudal_lake_{name} {help}\n# TYPE caudal_lake_{name} {kind}\n");
        for table in tables {
            page += &format!("caudal_lake_{name}{{table={:?}}} {}\n", table.name, value(table));
        }
    }
    let name = "caudal_lake_only_in_rest_rows";
    page +=
        &format!("# HELP {name} Rows in which the column's value is only in _rest.\n# TYPE {name} gauge\n");
    for table in tables {
        for (column, rows) in table.counters.caveats().only_in_rest.iter().flatten() {
            let column = column.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
            page += &format!("{name}{{table={:?},column=\"{column}\"}} {rows}\n", table.name);
        }
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_table_has_its_own_series() {
        let tables = ["a.b", "c"].map(|name| TableState { name: name.to_owned(), ..TableState::default() });
        tables[0].counters.commits.store(7, Relaxed);
        tables[1].has_failed.store(true, Relaxed);
        tables[1].counters.caveats().only_in_rest = Some([("\"é\\\n".to_owned(), 3)].into());
        let page = page(&tables);
        assert!(page.contains(r#"only_in_rest_rows{table="c",column="\"é\\\n"} 3"#), "{page}");
        assert!(
            page.contains("commits_total counter\ncaudal_lake_commits_total{table=\"a.b\"} 7\n"),
            "{page}"
        );
        assert!(
            page.contains("up gauge\ncaudal_lake_up{table=\"a.b\"} 1\ncaudal_lake_up{table=\"c\"} 0\n"),
            "{page}"
        );
    }

    #[test]
    fn the_guide_lists_every_metric() {
        let guide = include_str!("../../docs/guides/lake.md");
        for (name, ..) in FAMILIES {
            assert!(guide.contains(&format!("`{name}`")), "{name}");
        }
    }
}
