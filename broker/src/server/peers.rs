//! What other brokers learn about this one, and the answers to brokers that look for their cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use caudal_proto::peer::{
    Answer, Contact as ContactAnswer, Founder as FounderAnswer, Join, Joined, Me as MeAnswer, Question,
    Refused, answer, question,
};
use uuid::Uuid;

use crate::api::{self, RequestContext};
use crate::config::Config;
use crate::config::sizing::Sizing;
use crate::ids::{NodeId, PartitionId, ReplicaId};
use crate::log::Home;
use crate::node::{Founder, Identity};
use crate::refusal::Refusal;
use crate::runtime::clock::Clock;
use crate::runtime::mail::handle::Handle;
use crate::runtime::mail::mailbox::Mailbox;
use crate::runtime::net::peers::{
    Answering, Contact, Directory, Me, Membership, Newcomers, Questions, Transport,
};
use crate::runtime::net::tls::Tls;
use crate::runtime::views::Views;
use crate::state::{FIRST_NODE, LEVEL, NewMember, Reply, Request};

/// The transport of a broker that belongs to no cluster yet. `bound` is its peer listener, `kafka_address` is for Kafka
/// clients.
pub(super) fn transport(
    config: &Config,
    (uuid, tls): (Uuid, &Arc<Tls>),
    (bound, kafka_address): (SocketAddr, Option<String>),
    (mailboxes, sizing): (Arc<[Mailbox]>, Sizing),
    clock: Clock,
) -> Arc<Transport> {
    let peer_address = config.peer_address(bound);
    let kafka_address = kafka_address.unwrap_or_default();
    let me = Me {
        uuid,
        boot: Uuid::new_v4(),
        peer_address,
        kafka_address,
        follower_fetching: config.kafka_follower_fetching,
        level: LEVEL,
    };
    let transport = Transport::new(Arc::new(Directory::new(me, Arc::clone(tls))), mailboxes, clock);
    Arc::new(transport.with_queue_bytes(sizing.peer_queue_bytes()))
}

/// The members of the cluster as the folder knows them, until the catalog is known.
pub(super) fn membership(home: &Home, me: &Me) -> Membership {
    let mut nodes: BTreeMap<NodeId, Contact> = BTreeMap::new();
    for (number, (uuid, address)) in (FIRST_NODE.0..).zip(&home.founders) {
        nodes.insert(NodeId(number), Contact { uuid: Some(*uuid), address: address.clone() });
    }
    for (node, address) in &home.contacts {
        nodes.insert(*node, Contact { uuid: None, address: address.clone() });
    }
    nodes.insert(home.node_id, Contact { uuid: Some(me.uuid), address: me.peer_address.clone() });
    let next_node = NodeId(nodes.keys().next_back().map_or(FIRST_NODE.0, |last| last.0 + 1));
    Membership { cluster: Some(home.cluster_id), node: Some(home.node_id), nodes, next_node, level: 0 }
}

/// The addresses where others may be, until the catalog is known: the seeds, and the brokers that the folder names.
pub(super) fn elsewhere(config: &Config, home: Option<&Home>, me: &Me) -> BTreeSet<String> {
    let founders = home.into_iter().flat_map(|home| &home.founders).map(|(_, address)| address);
    let contacts = home.into_iter().flat_map(|home| &home.contacts).map(|(_, address)| address);
    let all = config.cluster_seeds.iter().chain(founders).chain(contacts);
    all.filter(|address| **address != me.peer_address).cloned().collect()
}

/// The identity for the state machine.
pub(super) fn identity(home: &Home, me: &Me, address: String, config: &Config) -> Identity {
    let founders = home.founders.iter();
    Identity {
        node_uuid: me.uuid,
        address,
        peer_address: me.peer_address.clone(),
        rack: config.node_rack.clone(),
        name: config.node_name.clone(),
        level: me.level,
        node: home.node_id,
        control: home.control,
        founders: founders
            .map(|(uuid, peer_address)| Founder { uuid: *uuid, peer_address: peer_address.clone() })
            .collect(),
    }
}

/// How a broker introduces itself when it asks to join.
pub(super) fn introduction(me: &Me, grpc_address: String, config: &Config) -> Join {
    Join {
        node_uuid: me.uuid.as_bytes().to_vec().into(),
        grpc_address,
        peer_address: me.peer_address.clone(),
        rack: config.node_rack.clone().unwrap_or_default(),
        level: me.level,
        lost_control: 0,
        name: config.node_name.clone().unwrap_or_default(),
    }
}

/// Answers brokers that look for their cluster: whether this broker has one, and which. If this broker leads the control
/// partition, it lets them join.
pub(super) struct ClusterQuestions {
    directory: Arc<Directory>,
    seeds: Vec<String>,
    home: OnceLock<Home>,
    /// Access to the control partition and its state, once the broker runs.
    control: OnceLock<(Handle, Arc<Views>, RequestContext)>,
}

impl ClusterQuestions {
    pub(super) fn new(directory: &Arc<Directory>, seeds: &[String]) -> ClusterQuestions {
        let (home, control) = (OnceLock::new(), OnceLock::new());
        ClusterQuestions { directory: Arc::clone(directory), seeds: seeds.to_vec(), home, control }
    }

    /// Called when the broker's place in a cluster is on disk.
    pub(super) fn set_cluster(&self, home: &Home) {
        let _ = self.home.set(home.clone());
    }

    /// Called when the broker's threads run.
    pub(super) fn runs(&self, handle: Handle, views: Arc<Views>, context: RequestContext) {
        let _ = self.control.set((handle, views, context));
    }

    fn me(&self) -> answer::Kind {
        let (me, home) = (self.directory.me(), self.home.get());
        let founders = home.into_iter().flat_map(|home| &home.founders);
        let known = self.directory.membership();
        answer::Kind::Me(MeAnswer {
            node_uuid: me.uuid.as_bytes().to_vec().into(),
            cluster_id: home.map_or_else(Vec::new, |home| home.cluster_id.as_bytes().to_vec()).into(),
            node_id: home.map_or(0, |home| home.node_id.0),
            seeds: self.seeds.clone(),
            founders: founders
                .map(|(uuid, address)| FounderAnswer {
                    node_uuid: uuid.as_bytes().to_vec().into(),
                    peer_address: address.clone(),
                })
                .collect(),
            peer_address: me.peer_address.clone(),
            contacts: known
                .nodes
                .iter()
                .map(|(node, it)| ContactAnswer { node_id: node.0, peer_address: it.address.clone() })
                .collect(),
        })
    }

    async fn take_in(&self, join: Join) -> answer::Kind {
        let (Some(home), Some((handle, views, context))) = (self.home.get(), self.control.get()) else {
            return later("this broker has just started", String::new());
        };
        let Ok(uuid) = Uuid::from_slice(&join.node_uuid) else { return never("no identity was sent") };
        let rack = Some(join.rack).filter(|rack| !rack.is_empty());
        let (address, peer_address) = (join.grpc_address, join.peer_address);
        let name = Some(join.name).filter(|name| !name.is_empty());
        let member = NewMember { uuid, address, peer_address, rack, name, level: join.level };
        let lost = ReplicaId(join.lost_control);
        let replaced = match lost {
            ReplicaId(0) => Ok(Reply::Done(Ok(()))),
            lost => handle.control(Request::ReplaceControl { said: member.clone(), lost }).await,
        };
        let answer = match replaced {
            Ok(Reply::Done(Ok(())) | Reply::RegisterNode(_)) => {
                register(handle, views, context, member).await
            }
            refused => refused,
        };
        match answer {
            Ok(Reply::RegisterNode(known)) if known.replica <= lost => {
                later("the cluster has only just updated this broker's entry", String::new())
            }
            Ok(Reply::RegisterNode(known)) => {
                let contacts = views.catalog();
                answer::Kind::Joined(Joined {
                    cluster_id: home.cluster_id.as_bytes().to_vec().into(),
                    node_id: known.node.0,
                    control_replica: known.replica.0,
                    contacts: contacts
                        .members()
                        .map(|member| ContactAnswer {
                            node_id: member.id.0,
                            peer_address: member.peer_address.clone(),
                        })
                        .collect(),
                })
            }
            Ok(Reply::Done(Err(refusal))) => never(&refusal.to_string()),
            Ok(_) => never("unexpected response from the control partition: this is a bug"),
            Err(Refusal::LeaderNotReady) => later("this broker is not the controller", leader(views)),
            Err(refusal) => later(&refusal.to_string(), String::new()),
        }
    }
}

/// Registers a broker, and records in the audit trail if it is new. That runs as a task of its own, so that a broker cannot stay out
/// of the trail by disconnecting.
async fn register(
    handle: &Handle,
    views: &Views,
    context: &RequestContext,
    member: NewMember,
) -> Result<Reply, Refusal> {
    let is_new = views.catalog().member_by_uuid(member.uuid).is_none();
    let (handle, context, address) = (handle.clone(), context.clone(), member.peer_address.clone());
    let task = tokio::spawn(async move {
        let reply = handle.control(Request::RegisterNode(member)).await?;
        if is_new && let Reply::RegisterNode(registered) = &reply {
            api::server::audit_join(&context, registered.node, &address);
        }
        Ok(reply)
    });
    task.await.unwrap_or(Err(Refusal::UnknownOutcome))
}

/// The peer address of the control partition's leader; empty if it is not known.
fn leader(views: &Views) -> String {
    let (leader, _) = views.leader(PartitionId::CONTROL);
    let catalog = views.catalog();
    leader.and_then(|node| catalog.member(node)).map_or(String::new(), |member| member.peer_address.clone())
}

fn later(why: &str, ask: String) -> answer::Kind {
    answer::Kind::Refused(Refused { why: why.to_owned(), retry: true, ask })
}

fn never(why: &str) -> answer::Kind {
    answer::Kind::Refused(Refused { why: why.to_owned(), retry: false, ask: String::new() })
}

impl Questions for ClusterQuestions {
    fn answer(&self, question: Question) -> Answering<'_> {
        Box::pin(async move {
            let kind = match question.kind {
                Some(question::Kind::Who(_)) => self.me(),
                Some(question::Kind::Join(join)) => self.take_in(join).await,
                None => never("unknown request: install the same release on both brokers"),
            };
            Answer { kind: Some(kind) }
        })
    }

    fn newcomers(&self) -> Newcomers<'_> {
        Box::pin(async move {
            match (self.home.get(), self.control.get()) {
                (Some(home), Some((_, views, _))) => {
                    api::server::newcomers(views, &home.cluster_id.to_string(), self.directory.tls()).await
                }
                _ => BTreeMap::new(),
            }
        })
    }
}
