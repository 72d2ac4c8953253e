//! Transactions around records that no replica has.

use std::path::Path;

use caudal_broker::ids::Offset;
use caudal_broker::log::{FRAME_HEADER_BYTES, FrameHeader, Fs, OpenMode, ReadLimit, Visibility, paths};
use caudal_broker::state::{self, accepted_losses};
use caudal_harness::lying_fs::ROOT;

use super::*;
use crate::agreement::catalog;
use crate::rot::segments;

impl Cluster {
    /// Damages the batch at an offset on every replica, and waits until loss entries have replaced it.
    fn lose_batch(&mut self, offset: i64) {
        for at in 0..3 {
            let fs = &self.world.hosts[at].fs;
            let home = paths::partition_home(Path::new(ROOT), partition());
            let path = segments(&**fs, &home).expect("segments").remove(0);
            let mut bytes = vec![0; 1 << 14];
            fs.open(&path, OpenMode::Read).and_then(|file| file.read_at(&mut bytes, 0)).expect("a segment");
            let end = bytes.windows(FRAME_HEADER_BYTES).zip(0..).find_map(|(window, position)| {
                let frame = FrameHeader::parse(window).ok()?;
                (frame.count > 0 && frame.base_offset.0 == offset).then(|| position + frame.frame_bytes())
            });
            fs.flip(&path, end.expect("the batch") - 1, 1).expect("a changed bit");
            self.world.rotten.insert(partition(), (at, self.world.newest_replica(at)));
            self.world.scrub_damaged_logs(at);
        }
        self.until("every replica reports the loss", |cluster| {
            cluster.world.give_up_if_missing(partition());
            (0..3).all(|at| {
                cluster.world.reader_at(at, partition()).is_some_and(|it| !it.losses().current.is_empty())
            })
        });
    }

    fn accept_loss(&mut self) {
        let lost = self.world.reader_at(LEADER, partition()).expect("a log").losses().current;
        let acceptance = self.world.acceptance(partition(), lost);
        let catalog = catalog(&self.world.hosts).expect("a controller");
        let topic = catalog.topic_by_id(partition().topic).expect("a topic");
        let change = accepted_losses::change(topic, partition().partition, &acceptance, Offset(0));
        self.world.ask_control(Waiting::Other, state::Request::Annotate(Box::new(change)));
        self.pulses(40);
    }

    /// The offsets that a replica serves as committed, except the lost one.
    fn committed_on(&self, at: usize, lost: i64) -> Vec<i64> {
        let reader = self.world.reader_at(at, partition()).expect("a log");
        let mut offsets = Vec::new();
        for (from, end) in [(Offset(0), Offset(lost)), (Offset(lost + 1), reader.written_end())] {
            let read = reader.read_visible(
                (from, end),
                ReadLimit::About(1 << 20),
                true,
                Visibility::COMMITTED_RECORDS,
            );
            let batches = read.expect("batches").batches;
            offsets.extend(
                batches.iter().map(|batch| caudal_proto::batch::check(batch).expect("a batch").base_offset),
            );
        }
        offsets
    }
}

#[test]
fn every_replica_serves_the_intact_transaction_and_hides_all_of_the_damaged_one() {
    for style in [Style::Old, Style::New] {
        let mut cluster = cluster(&[]);
        let mut intact = cluster.session("a", style);
        let mut damaged = cluster.session("b", style);
        for _ in 0..3 {
            cluster.write(&mut intact);
            cluster.write(&mut damaged);
        }
        cluster.end(&mut intact, true);
        cluster.end(&mut damaged, true);
        cluster.pulses(30);

        cluster.lose_batch(3);
        cluster.accept_loss();
        cluster.stop(THIRD);
        cluster.world.start(THIRD);
        cluster.pulses(50);
        for at in 0..3 {
            assert_eq!(cluster.committed_on(at, 3), [0, 2, 4], "host {at}");
        }
    }
}
