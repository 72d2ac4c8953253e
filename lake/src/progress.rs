//! What is printed on stderr: the log, and the progress while tables catch up.

use std::convert::Infallible;
use std::io::{self, IsTerminal, Write};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use crate::args::Global;
use crate::failure::one_line;
use crate::service::TableState;

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Without a terminal, progress is logged at this interval, for as long as the lag is at least [`CATCHING_UP`].
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const CATCHING_UP: u64 = 10_000;

/// Stderr. On a terminal, its last line shows the progress.
#[derive(Clone)]
pub(crate) struct Screen(ProgressBar);

impl Screen {
    /// Directs the log to the screen.
    pub(crate) fn install(global: &Global) -> Screen {
        let is_plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let is_animated = io::stderr().is_terminal() && !is_plain && !global.quiet;
        let style = ProgressStyle::with_template("{wide_msg}").expect("invariant: the template is valid");
        let screen = Screen(if is_animated {
            ProgressBar::no_length().with_style(style)
        } else {
            ProgressBar::hidden()
        });
        let own = match (global.quiet, global.verbose) {
            (true, _) => Level::ERROR,
            (_, true) => Level::DEBUG,
            _ => Level::INFO,
        };
        let levels = Targets::new().with_target("caudal_lake", own).with_default(own.min(Level::WARN));
        let writer = screen.clone();
        let log = tracing_subscriber::fmt::layer()
            .with_target(false)
            .with_ansi(false)
            .with_writer(move || writer.clone());
        tracing_subscriber::registry().with(log).with(levels).init();
        screen
    }

    pub(crate) async fn show_progress(&self, tables: &[TableState]) -> Infallible {
        loop {
            tokio::time::sleep(if self.0.is_hidden() { LOG_INTERVAL } else { REDRAW_INTERVAL }).await;
            let running = tables.iter().filter(|table| !table.has_failed.load(Relaxed));
            let lag: u64 = running.map(|table| table.counters.lag.load(Relaxed)).sum();
            let read: u64 = tables.iter().map(|table| table.counters.records_read.load(Relaxed)).sum();
            let committed = tables.iter().map(|table| table.counters.records_committed.load(Relaxed)).sum();
            let line = describe(read, committed, lag);
            if self.0.is_hidden() && lag >= CATCHING_UP {
                tracing::info!("{line}");
            }
            self.0.set_message(line);
        }
    }

    /// Replaces the progress with a line for each table that has not failed.
    pub(crate) fn summarize(&self, tables: &[TableState]) {
        self.0.finish_and_clear();
        for TableState { name, counters, .. } in tables.iter().filter(|table| !table.has_failed.load(Relaxed))
        {
            let [records, errors] =
                [&counters.records_committed, &counters.dead_letters].map(|n| HumanCount(n.load(Relaxed)));
            tracing::info!("{name}: records committed: {records}; not decodable: {errors}");
            counters.caveats().lines().iter().for_each(|line| tracing::warn!("{name}: {line}"));
        }
    }
}

fn describe(read: u64, committed: u64, lag: u64) -> String {
    let counts = format!("{} records read, {} committed", HumanCount(read), HumanCount(committed));
    if lag < CATCHING_UP {
        return counts;
    }
    let percent = 100 * u128::from(read) / (u128::from(read) + u128::from(lag));
    format!("catching up, {percent}%: {counts}, {} to go", HumanCount(lag))
}

/// Each write is one event of the log.
impl Write for Screen {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = one_line(&String::from_utf8_lossy(event)) + "\n";
        // The tables continue even if nothing reads stderr.
        let _ = self.0.suspend(|| io::stderr().write_all(line.as_bytes()));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn only_a_table_that_is_far_behind_shows_a_percentage() {
    assert_eq!(describe(0, 0, 0), "0 records read, 0 committed");
    assert_eq!(
        describe(10_000, 500, 30_000),
        "catching up, 25%: 10,000 records read, 500 committed, 30,000 to go"
    );
}
