//! A healthy client beside a greedy one: it writes and reads all the time, and must not notice.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use caudal_broker::runtime::clock::Clock;
use caudal_harness::wait;
use caudal_proto::v1::FetchFormat;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::api::{Api, Stage};

/// The most processor time that one thread of the broker may use while one record is written and read back. Unlike the time
/// on the clock, it does not grow when the machine is busy.
const WORK_MAX: Duration = Duration::from_secs(10);

/// The pause between two records. Without it, the client and the broker would keep a core busy.
const PAUSE: Duration = Duration::from_millis(10);

const TOPIC: &str = "healthy";

/// Not the address of the greedy one, whose limits are not for this client.
const CLIENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The client, at work.
pub struct Beside {
    stop: watch::Sender<bool>,
    work: JoinHandle<Noticed>,
}

/// What it noticed.
#[derive(Debug, Default)]
struct Noticed {
    /// The longest that one record took.
    worst: Duration,
    /// The most bytes of memory that the broker had.
    memory: u64,
}

impl Beside {
    /// Begins, on a connection of its own and from an address of its own.
    pub async fn begin(stage: &Stage) -> Beside {
        let api = Api::connect_from(&stage.broker, CLIENT).await;
        api.create(TOPIC, 1, &[]).await;
        let (stop, stopped) = watch::channel(false);
        let broker = stage.broker.pid();
        let work = tokio::spawn(async move {
            let (clock, mut noticed) = (Clock::start(), Noticed::default());
            let (mut worked, mut is_last) = (processor_times(broker), false);
            // The last round begins after the greedy client has done everything.
            while !is_last {
                is_last = *stopped.borrow();
                let round = async {
                    let written = api.send_values(TOPIC, 0, &["x"]).await;
                    let read = api.fetch_now(TOPIC, 0, written.base_offset, FetchFormat::Records).await;
                    assert_eq!((read.error, read.records.len()), (None, 1));
                };
                let since = clock.micros();
                wait::done("the healthy client's record", round).await;
                let before = std::mem::replace(&mut worked, processor_times(broker));
                for (thread, time) in &worked {
                    let work = time.saturating_sub(before.get(thread).copied().unwrap_or_default());
                    assert!(work < WORK_MAX, "the healthy client waited for {work:?} of the broker's work");
                }
                noticed.worst = noticed.worst.max(Duration::from_micros(clock.micros() - since));
                noticed.memory = noticed.memory.max(own_memory(broker));
                wait::pause_async(PAUSE).await;
                noticed.memory = noticed.memory.max(own_memory(broker));
            }
            noticed
        });
        Beside { stop, work }
    }

    /// Ends. It was served all the time, and the broker never had more than so much memory.
    pub async fn end(self, memory_max: u64) {
        self.stop.send_replace(true);
        let noticed = self.work.await.expect("the healthy client was served");
        // Shown with `--nocapture`: the figures of this machine.
        eprintln!("beside: {:?} at worst, {} MB of memory", noticed.worst, noticed.memory >> 20);
        assert!(noticed.memory < memory_max, "{noticed:?}");
    }
}

/// The processor time that each thread of a process has used, by its directory in `/proc`.
pub fn processor_times(process: u32) -> BTreeMap<PathBuf, Duration> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let time = |thread: PathBuf| {
        let counters = std::fs::read_to_string(thread.join("schedstat")).ok()?;
        Some((thread, Duration::from_nanos(counters.split(' ').next()?.parse().ok()?)))
    };
    let times: BTreeMap<_, _> = threads.filter_map(|thread| time(thread.path())).collect();
    assert!(!times.is_empty(), "/proc has no processor times of process {process}");
    times
}

/// The memory of a process without mapped files.
pub fn own_memory(process: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap_or_default();
    line.split_whitespace().next().and_then(|kib| kib.parse::<u64>().ok()).map_or(0, |kib| kib * 1024)
}
