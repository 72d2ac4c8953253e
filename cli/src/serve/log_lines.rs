//! Writes log lines to stderr from a separate thread, through a queue of limited length.
//!
//! The program that reads stderr may be stuck or have ended, or its disk may be full. Then log lines are lost, but nothing
//! else: no thread of the broker ever waits until a line is written.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;
use std::time::Duration;

use tracing_subscriber::fmt::MakeWriter;

/// How many lines may wait. Even a start with thousands of partitions logs fewer.
const LINES_MAX: usize = 8192;

/// How long the process waits for the last lines when it ends.
const FLUSH_PATIENCE: Duration = Duration::from_secs(1);

/// How many times it checks for room in a full queue during that time.
const FLUSH_TRIES: u32 = 50;

enum Entry {
    Line(Vec<u8>),
    Flush(SyncSender<()>),
}

/// The sending side of the queue. It is cheap to clone.
#[derive(Clone)]
pub(super) struct LogLines {
    queue: SyncSender<Entry>,
    lost: Arc<AtomicU64>,
    is_muted: Arc<AtomicBool>,
}

/// Flushes when it is dropped. That includes the case that a panic ends the process: the reason is in the last lines.
pub(super) struct FlushAtEnd(pub(super) LogLines);

impl Drop for FlushAtEnd {
    fn drop(&mut self) {
        self.0.flush();
    }
}

/// Writes one event.
pub(super) struct LineWriter<'a>(&'a LogLines);

impl LogLines {
    /// Starts the thread that writes to `out`. `notice` creates the line that says how many others were lost.
    ///
    /// # Errors
    /// The system cannot start another thread.
    pub(super) fn start(out: impl Write + Send + 'static, notice: fn(u64) -> String) -> io::Result<LogLines> {
        let (queue, entries) = sync_channel(LINES_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&lost);
        thread::Builder::new()
            .name("log".to_owned())
            .spawn(move || write_all(&entries, &counted, notice, out))?;
        Ok(LogLines { queue, lost, is_muted: Arc::default() })
    }

    /// Drops all later lines, or stops doing so.
    pub(super) fn mute(&self, is_muted: bool) {
        self.is_muted.store(is_muted, Ordering::Relaxed);
    }

    /// Waits until all lines so far are written; if that is impossible, only for a short time.
    #[expect(clippy::disallowed_methods, reason = "a queue cannot be waited for that long and no longer")]
    pub(super) fn flush(&self) {
        let (done, written) = sync_channel(1);
        let mut entry = Entry::Flush(done);
        for _ in 0..FLUSH_TRIES {
            match self.queue.try_send(entry) {
                // If nothing reads the lines, the process ends all the same.
                Ok(()) => {
                    let _ = written.recv_timeout(FLUSH_PATIENCE);
                    return;
                }
                Err(TrySendError::Full(back)) => entry = back,
                Err(TrySendError::Disconnected(_)) => return,
            }
            thread::sleep(FLUSH_PATIENCE / FLUSH_TRIES);
        }
    }
}

/// Writes until every sender is dropped.
fn write_all(entries: &Receiver<Entry>, lost: &AtomicU64, notice: fn(u64) -> String, mut out: impl Write) {
    while let Ok(entry) = entries.recv() {
        match entry {
            Entry::Flush(done) => {
                let _ = done.try_send(());
            }
            Entry::Line(line) => {
                let missing = lost.swap(0, Ordering::Relaxed);
                if missing > 0 && writeln!(out, "{}", notice(missing)).is_err() {
                    lost.fetch_add(missing, Ordering::Relaxed);
                }
                if out.write_all(&line).is_err() {
                    lost.fetch_add(1, Ordering::Relaxed);
                }
            }
        }
    }
}

impl Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if !self.0.is_muted.load(Ordering::Relaxed)
            && self.0.queue.try_send(Entry::Line(line.to_vec())).is_err()
        {
            self.0.lost.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for LogLines {
    type Writer = LineWriter<'a>;

    fn make_writer(&'a self) -> LineWriter<'a> {
        LineWriter(self)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    /// An output that a test can make accept or refuse lines.
    #[derive(Clone, Default)]
    struct Reader {
        taken: Arc<Mutex<Vec<u8>>>,
        refuses: Arc<Mutex<bool>>,
    }

    impl Write for Reader {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            if *self.refuses.lock().unwrap() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            self.taken.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl Reader {
        fn text(&self) -> String {
            String::from_utf8(self.taken.lock().unwrap().clone()).unwrap()
        }
    }

    /// Each line in one call, as the subscriber writes them.
    fn say(lines: &LogLines, line: &str) {
        lines.make_writer().write_all(line.as_bytes()).unwrap();
    }

    #[test]
    fn a_reader_that_stands_still_costs_lines_and_holds_nobody_up() {
        let reader = Reader::default();
        let lines = LogLines::start(reader.clone(), |missing| format!("{missing} lost")).unwrap();
        say(&lines, "0\n");
        lines.flush();
        let stands_still = reader.taken.lock().unwrap();
        for number in 1..LINES_MAX + 10 {
            say(&lines, &format!("{number}\n"));
        }
        drop(stands_still);
        lines.flush();
        say(&lines, "last\n");
        lines.flush();
        let text = reader.text();
        assert!(text.starts_with("0\n") && text.ends_with("\nlast\n"), "{}", text.len());
        assert!(text.contains(" lost\n"));
    }

    #[test]
    fn the_last_lines_are_waited_for_also_where_a_panic_ends_the_process() {
        let (queue, entries) = sync_channel(1);
        let lines = LogLines { queue, lost: Arc::default(), is_muted: Arc::default() };
        let ends = thread::spawn(move || {
            let _flushed = FlushAtEnd(lines);
            panic!("on purpose");
        });
        assert!(matches!(entries.recv(), Ok(Entry::Flush(_))));
        assert!(ends.join().is_err());
    }

    #[test]
    fn lines_that_cannot_be_written_are_counted_and_told_when_others_can() {
        let reader = Reader::default();
        let lines = LogLines::start(reader.clone(), |missing| format!("{missing} lost")).unwrap();
        *reader.refuses.lock().unwrap() = true;
        say(&lines, "a\n");
        say(&lines, "b\n");
        lines.flush();
        *reader.refuses.lock().unwrap() = false;
        say(&lines, "c\n");
        lines.flush();
        assert_eq!(reader.text(), "2 lost\nc\n");
    }
}
