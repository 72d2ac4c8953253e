//! Shows a migration's progress and warnings on stderr.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use caudal_display::counted::{counted, number};
use caudal_display::size::show_size;
use caudal_transfer::migrate::{Event, ProblemKind, Progress};
use indicatif::{ProgressBar, ProgressStyle};

use crate::clock;
use crate::context::{Context, may_animate, tell};
use crate::escape::escaped;

/// Without a terminal, the shortest time between two progress lines, unless the copy catches up or its problems change.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Keeps one line up to date on a terminal, and otherwise prints a line from time to time.
pub(super) struct Reporter {
    is_quiet: bool,
    line: Option<ProgressBar>,
    /// The progress that was shown last, and when.
    shown: Mutex<Option<(Progress, Instant)>>,
}

impl Reporter {
    pub(super) fn new(context: &Context) -> Reporter {
        let style =
            ProgressStyle::with_template("{wide_msg}").ok().filter(|_| !context.quiet && may_animate());
        let line = style.map(|style| ProgressBar::no_length().with_style(style));
        Reporter { is_quiet: context.quiet, line, shown: Mutex::new(None) }
    }

    pub(super) fn report(&self, event: Event) {
        let text = match event {
            // Printed even with --quiet, because they tell of records that are not copied.
            Event::Warning(text) => format!("warning: {text}"),
            _ if self.is_quiet => return,
            Event::Note(text) => text,
            Event::Progress(progress) => return self.show(progress),
        };
        match &self.line {
            Some(line) => line.suspend(|| tell(&text)),
            None => tell(&text),
        }
    }

    fn show(&self, progress: Progress) {
        let Ok(mut shown) = self.shown.lock() else { return };
        let now = clock::now();
        let is_first = shown.is_none();
        let (before, since) = shown.get_or_insert_with(|| (Progress::default(), now));
        let text = describe(&progress, progress.bytes - before.bytes, now - *since);
        let is_urgent =
            (progress.is_current() && !before.is_current()) || problems(&progress) != problems(before);
        let has_changed = || describe(&progress, 0, Duration::ZERO) != describe(before, 0, Duration::ZERO);
        match &self.line {
            Some(line) => line.set_message(escaped(&text)),
            None if is_first || is_urgent || (now - *since >= LINE_INTERVAL && has_changed()) => tell(&text),
            None => return,
        }
        *shown = Some((progress, now));
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        if let Some(line) = &self.line {
            line.finish_and_clear();
        }
    }
}

/// The end of the progress line. Warnings have given the details of everything except lag.
fn problems(progress: &Progress) -> String {
    let (mut text, mut stopped, mut failures) = (String::new(), BTreeSet::new(), 0);
    for problem in &progress.problems {
        match problem.kind {
            ProblemKind::Stopped => stopped.extend(problem.topic.as_deref()),
            ProblemKind::Behind => {}
            ProblemKind::Group | ProblemKind::Queue | ProblemKind::User => failures += 1,
            ProblemKind::Positions
            | ProblemKind::Transaction
            | ProblemKind::Schema
            | ProblemKind::Request => text += &format!("; {}", problem.message),
        }
    }
    if failures > 0 {
        text += &format!("; {} of groups, queues or users", counted(failures, "error"));
    }
    if stopped.is_empty() {
        text
    } else {
        format!("; incomplete: {}{text}", Vec::from_iter(stopped).join(", "))
    }
}

fn describe(progress: &Progress, new_bytes: u64, elapsed: Duration) -> String {
    let mut text = format!(
        "{}, {}: {} records copied ({}",
        counted(progress.topics as u64, "topic"),
        counted(progress.partitions as u64, "partition"),
        number(progress.records as i64),
        show_size(progress.bytes),
    );
    if new_bytes > 0 && !elapsed.is_zero() {
        text += &format!(", {}/s", show_size((new_bytes as f64 / elapsed.as_secs_f64()) as u64));
    }
    text += &match progress.waiting {
        _ if progress.is_current() => "), caught up".to_owned(),
        0 => format!("), lag {}", number(progress.by_topic.iter().map(|topic| topic.lag).sum())),
        waiting => format!("), waiting for {}", counted(waiting as u64, "partition")),
    };
    text + &problems(progress)
}
