//! The scrub reads all logs on this broker's disk, slowly and repeatedly, so that damage is found while another replica still
//! has the records.
//!
//! A round reads all logs in the order of their ids, and each from its first segment to its last. After a log that this broker
//! leads, the followers compare theirs with it.

mod position;
mod steady;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use caudal_broker_base::ids::Offset;
use caudal_broker_log::{Pace, Reader};
use caudal_broker_node::{Input, LogEvent};
use caudal_broker_shard::{RepairStep, ShardInput};
use tokio::time::sleep;

use self::position::ScrubPosition;
use self::steady::{Ends, Steady};
use crate::clock::Clock;
use crate::limits::{SCRUB_KEPT_MS, SCRUB_REST_MS};
use crate::mail::mailbox::{Mail, Mailbox};
use crate::pacing::disk_budget::DiskBudget;
use crate::views::Views;
use crate::views::partition_view::PartitionView;

/// What the scrub works with.
pub struct Scrubber {
    /// All logs.
    pub views: Arc<Views>,
    /// The shards, which repair what it finds.
    pub mailboxes: Arc<[Mailbox]>,
    pub disk_budget: Arc<DiskBudget>,
    pub clock: Clock,
    /// The data folder.
    pub root: PathBuf,
    /// `scrub.bytes_per_second`.
    pub bytes_per_second: u64,
}

impl Scrubber {
    /// Reads for ever. Dropping the future ends it, even in the middle of a segment.
    pub async fn run(self) {
        let budget = Arc::clone(&self.disk_budget);
        let pace = Arc::new(Steady::new(Arc::clone(&self.views), budget, self.clock, self.bytes_per_second));
        let _ends = Ends(Arc::clone(&pace));
        let mut begun = ScrubPosition::read(&self.root);
        loop {
            if begun.is_none() {
                tokio::select! {
                    () = sleep(Duration::from_millis(SCRUB_REST_MS)) => {}
                    () = self.views.scrub.requested() => {}
                }
            }
            self.round(begun.take(), &pace).await;
        }
    }

    /// Reads all logs, or the rest of a round from an earlier process. Ends early if a client asks for another round.
    async fn round(&self, begun: Option<ScrubPosition>, pace: &Arc<Steady>) {
        let scrub = &self.views.scrub;
        scrub.begin(begun.is_some_and(|position| position.asked));
        let asked = scrub.progress().asked;
        let mut kept_ms = self.clock.now().mono_ms;
        for view in self.views.all() {
            let mut after = match begun {
                Some(position) if view.id < position.partition => continue,
                Some(position) if view.id == position.partition => position.segment,
                _ => 0,
            };
            if after == 0 && !self.clean_files(&view, pace).await {
                return;
            }
            // Later segments wait for the next round: a log may grow faster than the scrub reads.
            let last = view.reader().map_or(0, |reader| reader.newest_segment());
            while after < last
                && let Some(found) =
                    self.read(&view, pace, move |reader, pace| reader.scrub(after, pace)).await
            {
                after = found.sequence;
                self.note_damage(&view, found.damaged);
                let now_ms = self.clock.now().mono_ms;
                if now_ms >= kept_ms + SCRUB_KEPT_MS {
                    kept_ms = now_ms;
                    ScrubPosition { partition: view.id, segment: after, asked }.keep(&self.root);
                }
                if scrub.is_wanted() {
                    return;
                }
            }
            self.tell(&view, ShardInput::Machine(Input::Log(view.id, LogEvent::Compare)));
        }
        ScrubPosition::forget(&self.root);
        let done = scrub.end();
        if asked || done.damaged > 0 {
            tracing::info!(bytes = done.bytes, damaged = done.damaged, "the scrub has checked all logs");
        }
    }

    /// Reads the clean files of a log. Returns `false` if a client has asked for another round.
    async fn clean_files(&self, view: &PartitionView, pace: &Arc<Steady>) -> bool {
        let end = view.reader().and_then(|reader| reader.clean_pieces().last().map(|piece| piece.next));
        let mut after = Offset(0);
        while Some(after) < end
            && let Some((next, damaged)) =
                self.read(view, pace, move |reader, pace| reader.scrub_clean(after, pace)).await
        {
            after = next;
            self.note_damage(view, damaged);
            if self.views.scrub.is_wanted() {
                return false;
            }
        }
        true
    }

    fn note_damage(&self, view: &PartitionView, damaged: usize) {
        if damaged > 0 {
            self.views.scrub.found(damaged);
            self.tell(view, ShardInput::Repair(RepairStep::Found { partition: view.id }));
        }
    }

    /// Reads the next file of a log.
    async fn read<T: Send + 'static>(
        &self,
        view: &PartitionView,
        pace: &Arc<Steady>,
        scrub: impl Fn(&Reader, &Arc<dyn Pace>) -> io::Result<Option<T>> + Copy + Send + 'static,
    ) -> Option<T> {
        let read = loop {
            let reader = view.reader()?;
            let used = Arc::clone(&reader);
            let pace = Arc::clone(pace) as Arc<dyn Pace>;
            let read = tokio::task::spawn_blocking(move || scrub(&used, &pace)).await;

            // A quarantined log is opened again after each repair, and then misses what this read has found.
            if !reader.is_superseded() || view.state().closed.is_some() {
                break read;
            }
        };
        match read {
            Ok(Ok(found)) => return found,
            Ok(Err(error)) => {
                tracing::warn!(partition = %view.place(), "the scrub could not read a log completely: {error}");
            }
            // The panic was logged; the other logs are read.
            Err(_) => {}
        }
        self.views.scrub.note_unreadable();
        None
    }

    fn tell(&self, view: &PartitionView, input: ShardInput) {
        self.mailboxes[view.shard.0 as usize].post(&mut vec![Mail::Input(Box::new(input))]);
    }
}
