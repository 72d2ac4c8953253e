//! The model: the state of the cluster after each step, and what a restore of a step must contain.

use std::collections::{BTreeMap, BTreeSet};

use super::{IN, OUT, TABLE, TOPICS};

#[derive(Debug, Clone)]
pub(super) struct Record {
    pub(super) step: usize,
    pub(super) key: String,
    pub(super) value: Option<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Topic {
    /// The step that created it.
    pub(super) id: usize,
    pub(super) retention_ms: u64,
    pub(super) start: i64,
    /// By offset, without trimmed and aborted ones.
    pub(super) records: BTreeMap<i64, Record>,
    /// The first offset of the open transaction.
    pub(super) open: Option<i64>,
}

impl Topic {
    fn readable(&self) -> impl Iterator<Item = (&i64, &Record)> {
        self.records.range(..self.open.unwrap_or(i64::MAX))
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.records.values().rev().find(|record| record.key == key)?.value.as_deref()
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct State {
    /// After this step, and before the next one.
    pub(super) time_ms: i64,
    pub(super) topics: [Topic; 3],
    pub(super) committed: i64,
    pub(super) acknowledged: BTreeSet<i64>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pub(super) number: u64,
    pub(super) step: usize,
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) steps: Vec<State>,
    /// Those that are not pruned.
    pub(super) runs: Vec<Run>,
}

#[derive(Debug, Default)]
pub(super) struct Restored {
    pub(super) retention_ms: [u64; 3],
    /// `OFFSET:KEY=VALUE;` for each record.
    pub(super) records: [String; 3],
    pub(super) committed: i64,
    pub(super) finished: BTreeSet<i64>,
}

pub(super) const KEYS: [&str; 3] = ["a", "b", "c"];

impl Model {
    /// A restore has the state of the last run, and by time also the records up to the step that later runs have copied.
    pub(super) fn check(&self, step: usize, by_time: bool, restored: &Restored) {
        let runs = || self.runs.iter().map(|run| run.step).filter(move |run| by_time || *run <= step);
        let before = runs().filter(|run| *run <= step).max().unwrap();
        for topic in [IN, OUT, TABLE] {
            let at = |step: usize| &self.steps[step].topics[topic];
            let copied = |base: usize| -> BTreeMap<&i64, &Record> {
                let runs = runs().filter(|run| *run >= base && at(*run).id == at(base).id);
                runs.flat_map(|run| at(run).readable()).filter(|(_, record)| record.step <= step).collect()
            };
            let recreated = runs().find(|run| *run > step).filter(|run| at(*run).id != at(before).id);
            let base = recreated.filter(|run| !copied(*run).is_empty()).unwrap_or(before);
            assert_eq!(restored.retention_ms[topic], at(base).retention_ms, "{}", TOPICS[topic]);
            if topic == TABLE {
                // Compaction may remove a value before it is copied, so a key has any of its values since the run.
                for key in KEYS {
                    let last = restored.records[TABLE].rsplit_once(&format!(":{key}="));
                    let value = last.and_then(|(_, rest)| rest.split(';').next()).filter(|it| *it != "NULL");
                    assert!((before..=step).any(|it| at(it).value(key) == value), "{key}: {restored:?}");
                }
                continue;
            }
            let records = copied(base);
            let lines =
                records.iter().map(|(at, it)| format!("{at}:{}={};", it.key, it.value.as_ref().unwrap()));
            assert_eq!(restored.records[topic], lines.collect::<String>(), "{}", TOPICS[topic]);
            if topic == IN {
                self.check_positions(base, step, &records.into_keys().copied().collect(), restored);
            }
        }
    }

    /// Positions are those of the run, but never newer than a transaction that was open during it.
    fn check_positions(&self, run: usize, step: usize, offsets: &BTreeSet<i64>, restored: &Restored) {
        let (state, finished) = (&self.steps[run], &restored.finished & offsets);
        let safe = (0..=run).rev().find(|step| self.steps[*step].topics[OUT].open.is_none()).unwrap();
        if safe == run && run <= step {
            assert_eq!((restored.committed, finished), (state.committed, &state.acknowledged & offsets));
            return;
        }
        let limit = Some(self.steps[safe].clone()).filter(|it| it.topics[IN].id == state.topics[IN].id);
        let limit = limit.unwrap_or_default();
        assert!(restored.committed <= limit.committed.max(state.topics[IN].start), "{restored:?}");
        assert!(finished.is_subset(&limit.acknowledged), "{restored:?}");
    }
}
