//! Asks the seeds until the broker's place is known.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use caudal_proto::peer::{Answer, Join, Joined, Question, Who, answer, question};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{Decision, Search, SeedAnswer};
use crate::ids::{NodeId, ReplicaId};
use crate::limits::{PEER_CONNECT_MS, SEEDS_ASKED_AGAIN_MS, SEEDS_TOLD_AGAIN};
use crate::log::Home;
use crate::runtime::lifecycle::Lifecycle;
use crate::runtime::net::peers::{Directory, QuestionConnection, dial};

/// Why a broker cannot join a cluster.
#[derive(Debug, thiserror::Error)]
pub enum Unformed {
    /// The cluster refuses the broker.
    #[error("the cluster rejected this broker: {why}")]
    Refused {
        /// The cluster's reason.
        why: String,
    },
    /// The folder belongs to one cluster, and a seed to another.
    #[error(
        "the data directory belongs to cluster {mine}, but the seed {seed} belongs to cluster {theirs}, and \
         clusters cannot be merged: one of the two probably started without its disk and founded a new cluster; if it was \
         the seed, stop the seed and keep this data directory; if it was this broker, move its data directory aside, \
         and mount its disk or start it empty; otherwise correct cluster.seeds"
    )]
    OtherCluster {
        /// HOST:PORT of the seed.
        seed: String,
        /// The seed's cluster.
        theirs: Uuid,
        /// The folder's cluster.
        mine: Uuid,
    },
    /// The listeners for waiting clients failed.
    #[error("cannot serve clients: {0}")]
    Deaf(io::Error),
    /// Another process has the same identity: the two would vote twice.
    #[error("this broker cannot start: {why}")]
    Twin {
        /// Which broker reports it, and its message.
        why: String,
    },
}

/// A broker that looks for its cluster.
pub(in crate::server) struct Seeker {
    pub(in crate::server) directory: Arc<Directory>,
    pub(in crate::server) seeds: Vec<String>,
    /// How the broker introduces itself.
    pub(in crate::server) join: Join,
    /// Where it reports what it waits for.
    pub(in crate::server) life: Arc<Lifecycle>,
}

impl Seeker {
    /// Finds the broker's place. Waits as long as that takes, and reports what it waits for.
    ///
    /// # Errors
    /// See [`Unformed`].
    pub(in crate::server) async fn find(&self) -> Result<Home, Unformed> {
        let mut search = Search::new(self.directory.me().uuid);
        let (mut told, mut asked) = (Vec::new(), 0u32);
        loop {
            let missing = match search.hear(&ask_all(&self.directory, &self.seeds).await) {
                Decision::Found(home) => return Ok(home),
                Decision::Confirm => continue,
                Decision::Join(seed) => match self.join_through(seed).await? {
                    Ok(home) => return Ok(home),
                    Err(why) => vec![why],
                },
                Decision::Wait(missing) => missing,
            };
            if missing != told || asked % SEEDS_TOLD_AGAIN == 0 {
                tracing::info!(missing = missing.join("; "), "waiting for the cluster");
                self.life.wait_for(format!("waiting for the cluster: {}", missing.join("; ")));
                told = missing;
            }
            asked += 1;
            sleep(Duration::from_millis(SEEDS_ASKED_AGAIN_MS)).await;
        }
    }

    /// Gets another replica of the control partition for a broker that lost its own, and the current members. Waits as long as
    /// that takes.
    ///
    /// # Errors
    /// See [`Unformed`].
    pub(in crate::server) async fn replace_control(&self, mine: &Home) -> Result<Home, Unformed> {
        let mut told = String::new();
        loop {
            for seed in &self.seeds {
                let why = match self.join_through(seed.clone()).await? {
                    Ok(home) if home.cluster_id != mine.cluster_id => {
                        let (theirs, mine) = (home.cluster_id, mine.cluster_id);
                        return Err(Unformed::OtherCluster { seed: seed.clone(), theirs, mine });
                    }
                    Ok(home) if home.node_id != mine.node_id => {
                        let why = format!(
                            "node {} was removed from the cluster: start with an empty data directory",
                            mine.node_id
                        );
                        return Err(Unformed::Refused { why });
                    }
                    // A leader that has been replaced may name an older replica than the one that this broker lost.
                    Ok(home) if home.control > mine.control => return Ok(home),
                    Ok(_) => format!("{seed}: the controller has not replaced the replica yet"),
                    Err(why) => why,
                };
                if why != told {
                    tracing::info!(why, "waiting for another replica of the control partition");
                    self.life
                        .wait_for(format!("waiting for another replica of the control partition: {why}"));
                    told = why;
                }
            }
            sleep(Duration::from_millis(SEEDS_ASKED_AGAIN_MS)).await;
        }
    }

    /// Asks a broker to join its cluster, and then the broker that it names.
    async fn join_through(&self, seed: String) -> Result<Result<Home, String>, Unformed> {
        let mut address = seed;
        for _ in 0..3 {
            match ask(&address, &self.directory, question::Kind::Join(self.join.clone())).await {
                Ok(answer::Kind::Joined(joined)) => {
                    return Ok(home_of(joined)
                        .ok_or(format!("{address} sent an incomplete response to the join request")));
                }
                Ok(answer::Kind::Refused(refused)) if !refused.retry => {
                    return Err(Unformed::Refused { why: refused.why });
                }
                Ok(answer::Kind::Refused(refused)) if !refused.ask.is_empty() && refused.ask != address => {
                    address = refused.ask;
                }
                Ok(answer::Kind::Refused(refused)) => return Ok(Err(format!("{address}: {}", refused.why))),
                Ok(answer::Kind::Me(_)) => return Ok(Err(format!("{address} sent an unexpected response"))),
                Err(why) => return Ok(Err(format!("{address}: {why}"))),
            }
        }
        Ok(Err("the brokers redirect to each other: the cluster has no controller yet".to_owned()))
    }
}

/// Makes sure, by asking the seeds, that the folder's cluster is the one that is meant: the broker may have been started alone
/// before. Seeds that do not answer soon are ignored.
///
/// # Errors
/// `OtherCluster`.
pub(in crate::server) async fn seeds_agree(
    directory: &Arc<Directory>,
    seeds: &[String],
    mine: Uuid,
) -> Result<(), Unformed> {
    dial::await_lookups(seeds.to_vec()).await;
    let heard = timeout(Duration::from_millis(PEER_CONNECT_MS), ask_all(directory, seeds)).await;
    for (seed, heard) in heard.unwrap_or_default() {
        let SeedAnswer::Said(me) = heard else { continue };
        if let Some(theirs) = Uuid::from_slice(&me.cluster_id).ok().filter(|theirs| *theirs != mine) {
            return Err(Unformed::OtherCluster { seed, theirs, mine });
        }
    }
    Ok(())
}

/// Asks every seed at once.
pub(super) async fn ask_all(directory: &Arc<Directory>, seeds: &[String]) -> BTreeMap<String, SeedAnswer> {
    let mut asking = JoinSet::new();
    for seed in seeds.iter().cloned() {
        let (directory, seeds) = (Arc::clone(directory), seeds.to_vec());
        asking.spawn(async move {
            let who = question::Kind::Who(Who { seeds });
            let heard = match ask(&seed, &directory, who).await {
                Ok(answer::Kind::Me(me)) => SeedAnswer::Said(me),
                Ok(answer::Kind::Refused(refused)) => SeedAnswer::Silence(refused.why),
                Ok(answer::Kind::Joined(_)) => SeedAnswer::Silence("unexpected response".to_owned()),
                Err(why) => SeedAnswer::Silence(why),
            };
            (seed, heard)
        });
    }
    let mut heard: BTreeMap<String, SeedAnswer> = BTreeMap::new();
    while let Some(one) = asking.join_next().await {
        heard.extend(one);
    }
    // A seed whose task panicked is left out.
    for seed in seeds {
        heard.entry(seed.clone()).or_insert(SeedAnswer::Silence("no response".to_owned()));
    }
    heard
}

async fn ask(seed: &str, directory: &Directory, kind: question::Kind) -> Result<answer::Kind, String> {
    let mut connection =
        QuestionConnection::begin(seed, directory).await.map_err(|error| error.to_string())?;
    let answer = connection.ask(&Question { kind: Some(kind) }).await;
    let Answer { kind } = answer.map_err(|error| error.to_string())?;
    kind.ok_or("unknown response: install the same release on both brokers".to_owned())
}

fn home_of(joined: Joined) -> Option<Home> {
    let contacts = joined.contacts.into_iter();
    Some(Home {
        cluster_id: Uuid::from_slice(&joined.cluster_id).ok()?,
        node_id: Some(NodeId(joined.node_id)).filter(|node| node.0 > 0)?,
        control: Some(ReplicaId(joined.control_replica)).filter(|replica| replica.0 > 0)?,
        founders: Vec::new(),
        contacts: contacts.map(|contact| (NodeId(contact.node_id), contact.peer_address)).collect(),
    })
}
