//! Random operations on a cluster and its backup. Restores to random runs and times must match a model.
//!
//! `CAUDAL_BACKUP_SEEDS=FIRST..LAST` runs other seeds.

#![expect(clippy::print_stdout, reason = "a failed test shows its operations")]

mod expected;
mod operations;

use std::collections::BTreeSet;

use caudal_harness::seeded::Seeded;
use caudal_harness::suite::size;

use self::expected::{Model, Restored};
use self::operations::World;
use super::*;

/// `in` has the group `g` and the queue `jobs`, `out` has transactions, and `table` is compacted.
const TOPICS: [&str; 3] = ["in", "out", "table"];
const IN: usize = 0;
const OUT: usize = 1;
const TABLE: usize = 2;

#[tokio::test(flavor = "multi_thread")]
async fn restores_to_random_runs_and_times_match_the_model() {
    let chosen = std::env::var("CAUDAL_BACKUP_SEEDS").ok().map(|text| {
        let (first, last) = text.split_once("..").unwrap();
        first.parse::<u64>().unwrap()..last.parse().unwrap()
    });
    for seed in chosen.unwrap_or(size(3..4, 0..10)) {
        println!("seed {seed}");
        let (mut world, target) = (World::start(seed).await, Site::start());
        let mut random = Seeded::stream(seed, "restores");
        for _ in 0..4 {
            world.round().await;
            for by_time in [false, true, true] {
                check(&world.model, &world.backup, &target, by_time, &mut random).await;
            }
        }
        let verified = target.run(format!("backup verify {} --json", world.backup));
        assert!(
            matches!(verified.code, 0 | 4) && verified.json()["problems"] == serde_json::json!([]),
            "{verified:?}"
        );
    }
}

async fn check(model: &Model, backup: &Directory, target: &Site, by_time: bool, random: &mut Seeded) {
    let (step, flags) = if by_time {
        let first = model.runs[0].step;
        let step = first + random.below((model.steps.len() - first) as u64) as usize;
        (step, format!("--until {}", model.steps[step].time_ms))
    } else {
        let run = model.runs[random.below(model.runs.len() as u64) as usize];
        (run.step, format!("--run {}", run.number))
    };
    let restore = format!("backup restore {backup} {flags} --skip-existing --skip-offsets 0");
    println!("restore step {step} with {flags}");
    if random.chance(1, 6) {
        kill_until_done(target, &restore);
    } else {
        println!("{}", target.warnings_or_gaps(&restore));
    }
    model.check(step, by_time, &read(target).await);
    target.ok("queue delete jobs --yes");
    target.ok("topic delete in out table --yes");
}

async fn read(site: &Site) -> Restored {
    let (admin, mut restored) = (sdk::connect(site).await.admin(), Restored::default());
    for (topic, name) in TOPICS.into_iter().enumerate() {
        let configs = admin.describe_topics(&[name]).await.unwrap().remove(0).1.unwrap().configs;
        let retention = configs.iter().find(|config| config.key == "retention.ms").unwrap();
        restored.retention_ms[topic] = retention.value.parse().unwrap();
        restored.records[topic] = site.values(name);
    }
    restored.committed = site.offsets("g")[0].2;
    let queue = admin.export_queue("jobs").await.unwrap().partitions.remove(0);
    restored.finished =
        BTreeSet::from_iter((0..queue.start_offset).chain(queue.finished.into_iter().flatten()));
    restored
}
