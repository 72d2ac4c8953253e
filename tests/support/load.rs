//! Producers that write while brokers are killed, and the history of what they and the readers were told.

use std::io::Write;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use caudal_harness::history_text::TextHistory;
use caudal_harness::seeded::Seeded;
use caudal_harness::suite::{number, size};
use caudal_harness::{Cli, Process, wait};

/// The topic that is written to.
pub const TOPIC: &str = "kills";

/// Its partitions.
pub const PARTITIONS: u32 = 3;

/// `caudal produce` on one partition, which writes until it is told to end.
pub struct Writer {
    process: Process,
    stop: Arc<AtomicBool>,
    /// Records acknowledged so far.
    pub acked: Arc<AtomicU64>,
    threads: Vec<JoinHandle<()>>,
}

/// One producer for each partition. All of them write when this returns: who looks for its topic for the first time, and
/// meets a broker that is being killed, says so and ends, as a user would want it.
pub fn writers(brokers: &Cli, history: &Arc<Mutex<Vec<String>>>) -> Vec<Writer> {
    let mut writers: Vec<Writer> = (0..PARTITIONS).map(|p| Writer::start(brokers, p, history)).collect();
    for writer in &mut writers {
        more_acked(std::slice::from_mut(writer), 1);
    }
    writers
}

impl Writer {
    fn start(brokers: &Cli, partition: u32, history: &Arc<Mutex<Vec<String>>>) -> Writer {
        let process =
            brokers.spawn(["produce", TOPIC, "-p", &partition.to_string(), "--print", r"%p\t%o\t%v\n"]);
        let (stop, acked) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let (mut stdin, lines) = (process.stdin(), process.lines());
        let feed = std::thread::spawn({
            let (stop, history) = (stop.clone(), history.clone());
            let burst = size(5, 20);
            move || {
                for place in 0_u64.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    let value = format!("{partition}-{place}-{}", "x".repeat((place % 7 * 40) as usize));
                    history
                        .lock()
                        .expect("no panic")
                        .push(format!("send\t{partition}\t{partition}\t{value}"));
                    if writeln!(stdin, "{value}").is_err() {
                        return;
                    }
                    if place % burst == 0 {
                        wait::pause(Duration::from_millis(2));
                    }
                }
            }
        });
        let listen = std::thread::spawn({
            let (acked, history) = (acked.clone(), history.clone());
            move || {
                for line in lines {
                    history.lock().expect("no panic").push(format!("ack\t{line}"));
                    acked.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        Writer { process, stop, acked, threads: vec![feed, listen] }
    }

    /// Whether it has not ended.
    pub fn goes_on(&self) -> bool {
        self.process.is_running()
    }

    /// Ends its input; it must end well: every record acknowledged.
    pub fn finish(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.process.finish().success().unwrap();
        for thread in self.threads {
            thread.join().expect("no panic");
        }
    }
}

/// Reads everything there is, through these brokers.
pub fn scan(brokers: &Cli, history: &Mutex<Vec<String>>) {
    let form = r"read\t%p\t%o\t%v\n";
    let text = brokers.ok(["consume", TOPIC, "-o", "start", "-e", "-f", form]);
    let mut history = history.lock().expect("no panic");
    history.push("scan".to_owned());
    history.extend(text.lines().map(str::to_owned));
    history.push("end".to_owned());
}

/// Whether a scan follows this round, counted from 1. Each scan reads the whole topic while the writers continue, so scans at fixed
/// intervals would make each round longer than the one before.
pub fn is_scanned(round: u64) -> bool {
    round.is_power_of_two()
}

/// How many rounds, where not `CAUDAL_KILL_ROUNDS` says so.
pub fn rounds(default: u64) -> u64 {
    number("CAUDAL_KILL_ROUNDS").unwrap_or(default)
}

/// The same for rounds in which brokers stand still: `CAUDAL_PAUSE_ROUNDS`.
pub fn pauses(default: u64) -> u64 {
    number("CAUDAL_PAUSE_ROUNDS").unwrap_or(default)
}

/// How long a broker stands still, in milliseconds: some moments, where not `CAUDAL_PAUSE_SECONDS` says so.
pub fn standstill(random: &mut Seeded) -> u64 {
    let asked = number("CAUDAL_PAUSE_SECONDS");
    asked.map_or_else(|| 1000 + random.below(2000), |seconds| seconds * 1000)
}

/// Chooses the moment of a fault, or its length: pauses for fewer than so many milliseconds.
pub fn pause_below(random: &mut Seeded, milliseconds: u64) {
    wait::pause(Duration::from_millis(random.below(milliseconds)));
}

/// Waits until more is acknowledged than before: a fault under no load would prove nothing.
pub fn more_acked(writers: &mut [Writer], more: u64) {
    let acked =
        |writers: &[Writer]| writers.iter().map(|writer| writer.acked.load(Ordering::Relaxed)).sum::<u64>();
    let before = acked(writers);
    wait::until("more records are acknowledged", || {
        assert!(writers.iter().all(Writer::goes_on), "a producer has exited");
        wait::that(acked(writers) - before, |acked| *acked >= more)
    });
}

/// Judges what was written down.
pub fn judge(history: &Mutex<Vec<String>>) {
    let mut text = TextHistory::default();
    for line in history.lock().expect("no panic").iter() {
        assert!(text.line(line), "{line:?}");
    }
    let report = text.report();
    eprintln!("{report}");
    assert!(report.proves_something() && !report.is_bad(), "{report}");
}
