//! Logs elections: which replica stands and why, which one won, and when it serves, without a line for each partition.
//!
//! The first few elections of a second are logged step by step, with their partition; internal topics have their own quota. The
//! others are summed up at the end of the second, by step and cause.
//!
//! If partitions had no leader before, because the broker or the topic has just begun, nothing was interrupted. Then only the
//! last step is logged, in one line for all of them; for internal topics not even that.

use std::collections::BTreeMap;

use caudal_broker_base::ids::{PartitionId, ShardId};
use caudal_broker_node::{Cause, Election, Step};

/// Elections that begin within a second and are logged with every step.
const SINGLE_ELECTIONS: usize = 3;

/// What one shard logs.
#[derive(Debug)]
pub struct Elections {
    shard: ShardId,
    /// Elections that were logged on their own in this second: of internal topics, and of others.
    single: (usize, usize),
    /// The others: how many, and the first partition of each kind.
    together: BTreeMap<Said, (u64, String)>,
    candidacies: BTreeMap<PartitionId, Candidacy>,
}

/// An election in which a replica stands.
#[derive(Debug, Clone, Copy)]
struct Candidacy {
    since_ms: u64,
    cause: Cause,
    /// Whether it is logged on its own.
    single: bool,
}

/// What a line about several partitions says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Said {
    Stands(Cause),
    Won(Cause),
    Serves,
    Begins,
    Lost,
}

impl Elections {
    /// For a shard that has logged nothing yet.
    pub fn new(shard: ShardId) -> Elections {
        Elections { shard, single: (0, 0), together: BTreeMap::new(), candidacies: BTreeMap::new() }
    }

    /// Logs steps of elections; `topic` names partitions.
    pub fn tell(&mut self, news: Vec<Election>, now_ms: u64, topic: impl Fn(PartitionId) -> Option<String>) {
        for election in news {
            let name = || topic(election.partition).unwrap_or_else(|| election.partition.to_string());
            let stood = self.stood(&election, now_ms);
            let begins = match election.step {
                Step::Stands(cause) | Step::Won(cause) => cause == Cause::Beginning,
                Step::Serves => stood.is_some_and(|stood| stood.cause == Cause::Beginning),
                Step::Lost(_) => false,
            };
            if begins && (election.step != Step::Serves || election.partition.topic.holds_state()) {
                tracing::debug!(partition = name(), term = %election.term, step = ?election.step, "a first election");
                continue;
            }
            let single = stood.map_or_else(|| self.has_place(election.partition), |stood| stood.single);
            if single && !begins {
                tell_one(&election, &name(), stood.map(|stood| now_ms.saturating_sub(stood.since_ms)));
                continue;
            }
            let said = match election.step {
                Step::Stands(cause) => Said::Stands(cause),
                Step::Won(cause) => Said::Won(cause),
                Step::Serves if begins => Said::Begins,
                Step::Serves => Said::Serves,
                Step::Lost(_) => Said::Lost,
            };
            self.together.entry(said).or_insert_with(|| (0, name())).0 += 1;
        }
    }

    /// Whether an election may still be logged on its own in this second. Counts it.
    fn has_place(&mut self, partition: PartitionId) -> bool {
        let taken = if partition.topic.holds_state() { &mut self.single.0 } else { &mut self.single.1 };
        *taken += 1;
        *taken <= SINGLE_ELECTIONS
    }

    /// The election that this step belongs to, if the replica stood in one.
    fn stood(&mut self, election: &Election, now_ms: u64) -> Option<Candidacy> {
        let partition = election.partition;
        match election.step {
            Step::Stands(cause) => {
                let single = cause != Cause::Beginning && self.has_place(partition);
                let candidacy = Candidacy { since_ms: now_ms, cause, single };
                self.candidacies.insert(partition, candidacy);
                Some(candidacy)
            }
            Step::Won(_) => self.candidacies.get(&partition).copied(),
            Step::Serves => self.candidacies.remove(&partition),
            Step::Lost(_) => {
                self.candidacies.remove(&partition);
                None
            }
        }
    }

    /// Forgets a partition that is not here any more.
    pub fn forget(&mut self, partition: PartitionId) {
        self.candidacies.remove(&partition);
    }

    /// Called once a second: logs the elections that were not logged on their own.
    pub fn second(&mut self) {
        self.single = (0, 0);
        let shard = self.shard;
        for (said, (partitions, first)) in std::mem::take(&mut self.together) {
            match said {
                Said::Stands(why) => {
                    tracing::info!(%shard, partitions, %first, %why, "more replicas started elections");
                }
                Said::Won(why) => tracing::info!(%shard, partitions, %first, %why, "more elections were won"),
                Said::Serves => {
                    tracing::info!(%shard, partitions, %first, "now serving more partitions as leader")
                }
                Said::Begins => {
                    tracing::info!(%shard, partitions, %first, "now serving partitions as leader")
                }
                Said::Lost => {
                    tracing::info!(%shard, partitions, %first, "lost leadership of more partitions")
                }
            }
        }
    }
}

fn tell_one(election: &Election, partition: &str, took_ms: Option<u64>) {
    let term = election.term;
    match election.step {
        Step::Stands(why) => tracing::info!(partition, %term, %why, "starting an election"),
        Step::Won(why) => tracing::info!(partition, %term, %why, "won the election"),
        Step::Serves => tracing::info!(partition, %term, took_ms, "now serving as leader"),
        Step::Lost(Some(leader)) => tracing::info!(partition, %term, %leader, "lost leadership"),
        Step::Lost(None) => tracing::info!(partition, %term, "lost leadership"),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::sync::{Arc, Mutex};

    use caudal_broker_base::ids::{NodeId, Term, TopicId};

    use super::*;

    #[derive(Clone, Default)]
    struct Told(Arc<Mutex<Vec<u8>>>);

    impl Write for Told {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    fn election(partition: i32, step: Step) -> Election {
        let topic = TopicId(uuid::Uuid::from_u128(9));
        Election { partition: PartitionId { topic, partition }, term: Term(7), step }
    }

    /// The lines that are logged meanwhile.
    fn told(act: impl FnOnce(&mut Elections)) -> Vec<String> {
        let told = Told::default();
        let writer = told.clone();
        let lines = tracing_subscriber::fmt().without_time().with_ansi(false);
        let lines = lines.with_max_level(tracing::Level::INFO).with_writer(move || writer.clone()).finish();
        tracing::subscriber::with_default(lines, || act(&mut Elections::new(ShardId(1))));
        let bytes = told.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
    }

    fn name(id: PartitionId) -> Option<String> {
        Some(format!("orders:{}", id.partition))
    }

    #[test]
    fn an_election_is_a_story_of_three_lines() {
        let why = Cause::Down(NodeId(2));
        let lines = told(|elections| {
            elections.tell(vec![election(3, Step::Stands(why))], 1_000, name);
            let rest = vec![election(3, Step::Won(why)), election(3, Step::Serves)];
            elections.tell(rest, 1_012, name);
            elections.second();
        });
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(
            lines[0].contains("starting an election")
                && lines[0].contains("the previous leader, node 2, is down")
        );
        assert!(lines[1].contains("won the election") && lines[1].contains("term=7"), "{}", lines[1]);
        assert!(lines[2].contains("orders:3") && lines[2].contains("took_ms=12"), "{}", lines[2]);
    }

    #[test]
    fn thousands_at_once_are_told_together() {
        let why = Cause::Down(NodeId(2));
        let lines = told(|elections| {
            for step in [Step::Stands(why), Step::Won(why), Step::Serves] {
                elections.tell((0..1000).map(|partition| election(partition, step)).collect(), 5, name);
            }
            elections.second();
            elections.second();
        });
        assert_eq!(lines.len(), 3 * SINGLE_ELECTIONS + 3, "{lines:?}");
        let stands = lines.iter().find(|line| line.contains("more replicas started")).unwrap();
        assert!(stands.contains("partitions=997") && stands.contains("orders:3"), "{stands}");
    }

    #[test]
    fn the_brokers_own_partitions_take_no_place_and_a_story_that_began_is_told_to_its_end() {
        let why = Cause::Down(NodeId(2));
        let own = |step| {
            (0..16).map(move |partition| {
                let id = PartitionId { topic: TopicId::GROUPS, partition };
                Election { partition: id, ..election(0, step) }
            })
        };
        let lines = told(|elections| {
            for step in [Step::Stands(why), Step::Won(why), Step::Serves] {
                elections.tell(own(step).chain([election(99, step)]).collect(), 5, name);
            }
        });
        let story: Vec<&String> = lines.iter().filter(|line| line.contains("orders:99")).collect();
        assert!(story.len() == 3 && story[2].contains("now serving as leader"), "{lines:?}");
    }

    #[test]
    fn partitions_that_begin_are_one_line_and_the_brokers_own_none() {
        let begin = |id: PartitionId| {
            [Step::Stands(Cause::Beginning), Step::Won(Cause::Beginning), Step::Serves]
                .map(|step| Election { partition: id, ..election(0, step) })
        };
        let lines = told(|elections| {
            let own = (0..16).map(|partition| PartitionId { topic: TopicId::GROUPS, partition });
            let ids =
                own.chain([PartitionId::CONTROL]).chain((0..3).map(|n| election(n, Step::Serves).partition));
            elections.tell(ids.flat_map(begin).collect(), 5, name);
            elections.second();
        });
        assert!(lines.len() == 1 && lines[0].contains("partitions=3 first=orders:0"), "{lines:?}");
        assert!(lines[0].contains("now serving partitions as leader"), "{lines:?}");
    }
}
