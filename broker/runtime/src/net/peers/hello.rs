//! The hello with which a connection between brokers begins: who both sides are, and whether they may talk.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::{Class, Hello, HelloAnswer, Purpose};
use tokio::time::timeout;
use uuid::Uuid;

use super::dial;
use super::directory::{Directory, Me, Membership};
use super::frame::{self, FrameError, Frames};
use crate::limits;
use crate::net::tls::{Mode, Stream, Tls};

/// The version of the protocol between brokers.
pub const PROTOCOL: u32 = 1;

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Characters of another broker's message that are repeated.
const QUOTED_CHARS: usize = 400;

/// Why two brokers must not talk to each other.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum HelloRefusal {
    /// The versions differ.
    #[error(
        "peer protocol version {found} differs from {PROTOCOL}: install the same release on both brokers"
    )]
    Protocol {
        /// The other broker's version.
        found: u32,
    },
    /// A required field is missing or malformed.
    #[error("the handshake has no valid {field}")]
    Malformed {
        /// Its name.
        field: &'static str,
    },
    /// The connection is not encrypted.
    #[error("this broker has a cluster key, but the connecting broker has none: copy cluster.key to it")]
    Plaintext,
    /// The certificate is another broker's.
    #[error("the certificate is for the identity {certified}, but the broker claims another")]
    OtherCertificate {
        /// The identity in the certificate.
        certified: Uuid,
    },
    /// The broker has connected to itself.
    #[error("this address leads back to the connecting broker: check peer.advertise on all brokers")]
    Myself,
    /// Two processes have the same identity.
    #[error(
        "another process with the identity of {who} is running at {address}: a data directory was copied; \
         stop one of the two"
    )]
    Twin {
        /// `node N`, or the identity.
        who: String,
        /// HOST:PORT of the first one's peer listener.
        address: String,
    },
    /// The broker belongs to no cluster yet.
    #[error("one of the two brokers has not joined a cluster yet")]
    NoCluster,
    /// The brokers belong to different clusters.
    #[error(
        "the cluster ids differ ({mine} here, {theirs} there): check cluster.seeds and data.dir on both brokers"
    )]
    OtherCluster {
        /// The cluster of the broker that refuses.
        mine: Uuid,
        /// The cluster of the other one.
        theirs: Uuid,
    },
    /// The broker is not a member, or not known here yet.
    #[error("node {node} is not a known member of the cluster")]
    UnknownNode {
        /// Its number.
        node: NodeId,
    },
    /// The broker was removed from the cluster.
    #[error("node {node} was removed from the cluster")]
    Removed {
        /// Its number.
        node: NodeId,
    },
    /// The member has another identity than its data folder.
    #[error(
        "node {node} has the identity {known}, not {found}: its data directory was replaced, or its address \
         belongs to another broker"
    )]
    OtherIdentity {
        /// Its number.
        node: NodeId,
        /// The identity that the cluster knows.
        known: Uuid,
        /// The identity in the hello.
        found: Uuid,
    },
    /// Another member answers at this address.
    #[error("reached node {found} instead of node {meant}: check peer.advertise on both brokers")]
    OtherNode {
        /// The member that was expected.
        meant: NodeId,
        /// The member that answers.
        found: NodeId,
    },
    /// The broker would not understand the cluster's commands.
    #[error(
        "node {node} supports format level {level}, but the cluster uses {in_use}: install the release that \
         the other brokers run"
    )]
    OldRelease {
        /// Its number.
        node: NodeId,
        /// The newest level that it supports.
        level: u32,
        /// The level that the cluster uses.
        in_use: u32,
    },
    /// The broker's release cannot share a cluster with this one.
    #[error(
        "node {node} runs a release before 0.8.0, from which there is no rolling upgrade: stop all brokers, install \
         {RELEASE} on each, and start them; or install the previous release again"
    )]
    UnsupportedRelease {
        /// Its number.
        node: NodeId,
    },
    /// There are too many connections.
    #[error("the limit of {max} connections has been reached")]
    Full {
        /// The limit.
        max: usize,
    },
}

/// Why connecting to another broker failed.
#[derive(Debug, thiserror::Error)]
pub enum GreetError {
    /// There is no connection.
    #[error("cannot connect to {address}: {source}")]
    Connect {
        /// HOST:PORT.
        address: String,
        /// The system's error; `TimedOut` if there was none in time.
        source: io::Error,
    },
    /// The connection has no valid answer.
    #[error("no response from {address}, which must be the peer.listen address of a broker: {why}")]
    Answer {
        /// HOST:PORT.
        address: String,
        /// What was received instead.
        why: String,
    },
    /// Another live process has this one's identity.
    #[error("{address} rejected the connection: {why}")]
    Twin {
        /// HOST:PORT.
        address: String,
        /// Its message.
        why: String,
    },
    /// The cluster has removed this broker.
    #[error("{address} reported: {why}")]
    Removed {
        /// HOST:PORT.
        address: String,
        /// Its message.
        why: String,
    },
    /// The other broker refuses.
    #[error("{address} rejected the connection: {why}")]
    Refused {
        /// HOST:PORT.
        address: String,
        /// Its message.
        why: String,
    },
}

/// What kind of peer has connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PeerKind {
    /// A broker of this cluster, which sends envelopes.
    Member {
        /// Its number.
        node: NodeId,
        /// Its identity.
        uuid: Uuid,
        /// Its process.
        boot: Uuid,
        /// The class of its messages.
        class: Class,
        /// The shard that corresponds to the sender's. It gets all the messages if the brokers have equally many shards, and
        /// otherwise passes them on. `None` if the hello names no shard.
        shard: Option<usize>,
    },
    /// A broker of this cluster, which sends probes.
    Prober { node: NodeId, uuid: Uuid, boot: Uuid },
    /// A broker whose number is not known here yet.
    Newcomer {
        /// Its number, according to itself.
        node: NodeId,
    },
    /// A broker that looks for its cluster.
    Questioner {
        /// Its number and process, if it says that it is a broker of this cluster.
        member: Option<(NodeId, Uuid)>,
    },
}

/// The hello of this process.
pub(super) fn hello(directory: &Directory, purpose: Purpose, class: Class) -> Hello {
    let (me, membership) = (directory.me(), directory.membership());
    Hello {
        protocol: PROTOCOL,
        cluster_id: membership.cluster.map(bytes_of).unwrap_or_default(),
        node_uuid: bytes_of(me.uuid),
        node_id: membership.node.map_or(0, |node| node.0),
        boot_id: bytes_of(me.boot),
        level: me.level,
        purpose: purpose.into(),
        class: class.into(),
        peer_address: me.peer_address.clone(),
        shard: 0,
        shards: 0,
        kafka_address: me.kafka_address.clone(),
        follower_fetching: me.follower_fetching,
        accepts_probes: true,
        release: RELEASE.to_owned(),
    }
}

fn bytes_of(uuid: Uuid) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(uuid.as_bytes())
}

/// The boot id in a hello.
pub(super) fn boot(hello: &Hello) -> Result<Uuid, HelloRefusal> {
    Uuid::from_slice(&hello.boot_id).map_err(|_| HelloRefusal::Malformed { field: "boot id" })
}

/// Checks that a connection proves the identity that its other side names, as far as `tls` demands it.
pub(super) fn check_proof(named: &[u8], stream: &Stream, tls: &Tls) -> Result<(), HelloRefusal> {
    match stream.broker() {
        Some(certified) if certified.as_bytes() != named => Err(HelloRefusal::OtherCertificate { certified }),
        None if tls.mode() == Mode::Required => Err(HelloRefusal::Plaintext),
        _ => Ok(()),
    }
}

/// Checks that the sender of a hello may ask to join as `identity`. A removed broker would come back under a new number.
pub(super) fn check_join(hello: &Hello, identity: &[u8], directory: &Directory) -> Result<(), HelloRefusal> {
    let own = Uuid::from_slice(identity).ok().filter(|_| hello.node_uuid == identity);
    match member(hello, own.ok_or(HelloRefusal::Malformed { field: "node uuid" })?, &directory.membership()) {
        Err(removed @ HelloRefusal::Removed { .. }) => Err(removed),
        _ => Ok(()),
    }
}

/// Decides what kind of peer sent a hello, or refuses it. `shards` is this broker's number of shards.
pub(super) fn check(hello: &Hello, directory: &Directory, shards: usize) -> Result<PeerKind, HelloRefusal> {
    if hello.protocol != PROTOCOL {
        return Err(HelloRefusal::Protocol { found: hello.protocol });
    }
    check_release(hello)?;
    let membership = directory.membership();
    let uuid =
        Uuid::from_slice(&hello.node_uuid).map_err(|_| HelloRefusal::Malformed { field: "node uuid" })?;
    let boot = boot(hello)?;
    let purpose = hello.purpose();
    not_my_twin(uuid, boot, directory.me(), &membership)?;
    match purpose {
        Purpose::Unspecified => Err(HelloRefusal::Malformed { field: "purpose" }),
        Purpose::Questions => {
            let node = NodeId(hello.node_id);
            let member = membership.cluster.is_some_and(|mine| hello.cluster_id == mine.as_bytes()[..])
                && directory.knows(node, uuid);
            Ok(PeerKind::Questioner { member: member.then_some((node, boot)) })
        }
        Purpose::Probes => Ok(PeerKind::Prober { node: member(hello, uuid, &membership)?, uuid, boot }),
        Purpose::Messages => {
            if boot == directory.me().boot {
                return Err(HelloRefusal::Myself);
            }
            let class = hello.class();
            if class == Class::Unspecified {
                return Err(HelloRefusal::Malformed { field: "class" });
            }
            let node = match member(hello, uuid, &membership) {
                Err(HelloRefusal::UnknownNode { node }) if node >= membership.next_node => {
                    return Ok(PeerKind::Newcomer { node });
                }
                known => known?,
            };
            let shard = (hello.shard < hello.shards).then(|| hello.shard as usize % shards);
            Ok(PeerKind::Member { node, uuid, boot, class, shard })
        }
    }
}

/// Checks that the expected broker has answered. Returns its boot id.
pub(super) fn check_answer(
    hello: &Hello,
    meant: NodeId,
    directory: &Directory,
) -> Result<Uuid, HelloRefusal> {
    check_release(hello)?;
    let membership = directory.membership();
    let uuid =
        Uuid::from_slice(&hello.node_uuid).map_err(|_| HelloRefusal::Malformed { field: "node uuid" })?;
    let boot = boot(hello)?;
    if boot == directory.me().boot {
        return Err(HelloRefusal::Myself);
    }
    not_my_twin(uuid, boot, directory.me(), &membership)?;
    let node = member(hello, uuid, &membership)?;
    if node != meant {
        return Err(HelloRefusal::OtherNode { meant, found: node });
    }
    Ok(boot)
}

/// Refuses the releases up to 0.5.0. The hellos of 0.6.0 and 0.7.0 look like those of 0.8.0.
fn check_release(hello: &Hello) -> Result<(), HelloRefusal> {
    if hello.accepts_probes {
        return Ok(());
    }
    Err(HelloRefusal::UnsupportedRelease { node: NodeId(hello.node_id) })
}

fn not_my_twin(uuid: Uuid, boot: Uuid, me: &Me, membership: &Membership) -> Result<(), HelloRefusal> {
    if uuid != me.uuid || boot == me.boot {
        return Ok(());
    }
    let who = membership.node.map_or_else(|| uuid.to_string(), |node| format!("node {node}"));
    Err(HelloRefusal::Twin { who, address: me.peer_address.clone() })
}

/// The member that sent a hello.
fn member(hello: &Hello, uuid: Uuid, membership: &Membership) -> Result<NodeId, HelloRefusal> {
    let mine = membership.cluster.ok_or(HelloRefusal::NoCluster)?;
    if hello.cluster_id.is_empty() {
        return Err(HelloRefusal::NoCluster);
    }
    let theirs =
        Uuid::from_slice(&hello.cluster_id).map_err(|_| HelloRefusal::Malformed { field: "cluster id" })?;
    if mine != theirs {
        return Err(HelloRefusal::OtherCluster { mine, theirs });
    }
    let (node, level, in_use) = (NodeId(hello.node_id), hello.level, membership.level);
    if level < in_use {
        return Err(HelloRefusal::OldRelease { node, level, in_use });
    }
    match membership.nodes.get(&node) {
        // Numbers are never given twice: one below the catalog's next number that is missing was removed.
        None if in_use > 0 && node < membership.next_node => Err(HelloRefusal::Removed { node }),
        None => Err(HelloRefusal::UnknownNode { node }),
        Some(contact) => match contact.uuid {
            Some(known) if known != uuid => Err(HelloRefusal::OtherIdentity { node, known, found: uuid }),
            _ => Ok(node),
        },
    }
}

/// Connects, sends `hello` and reads the answer. Returns the connection and the other broker's hello.
pub(super) async fn greet(address: &str, hello: &Hello, tls: &Tls) -> Result<(Frames, Hello), GreetError> {
    let unreachable = |source| GreetError::Connect { address: address.to_owned(), source };
    let (stream, chosen) = dial::for_frames(tls, address).await.map_err(unreachable)?;
    let mut frames = frame::frames(stream, limits::PEER_HELLO_BYTES_MAX);
    let asked = async {
        frame::write(frames.get_mut(), hello, &mut BytesMut::new()).await?;
        frame::next_message::<HelloAnswer>(&mut frames).await
    };
    let wait = Duration::from_millis(limits::PEER_HELLO_MS);
    let answer = match timeout(wait, asked).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("nothing was received for {wait:?}")),
    };
    let answer = answer.map_err(|why| GreetError::Answer { address: address.to_owned(), why })?;
    chosen.confirm();
    let refused = |why: &str| GreetError::Refused { address: address.to_owned(), why: quoted(why) };
    if answer.twin {
        return Err(GreetError::Twin { address: address.to_owned(), why: quoted(&answer.refused) });
    }
    if answer.removed {
        return Err(GreetError::Removed { address: address.to_owned(), why: quoted(&answer.refused) });
    }
    if !answer.refused.is_empty() {
        return Err(refused(&answer.refused));
    }
    match answer.hello {
        Some(hello) if hello.protocol == PROTOCOL => {
            check_proof(&hello.node_uuid, frames.get_ref(), tls).map_err(|why| refused(&why.to_string()))?;
            Ok((frames, hello))
        }
        Some(hello) => Err(refused(&HelloRefusal::Protocol { found: hello.protocol }.to_string())),
        None => Err(refused(&HelloRefusal::Malformed { field: "sender" }.to_string())),
    }
}

/// Reads the hello of a new connection.
pub(super) async fn read(frames: &mut Frames) -> Result<Hello, FrameError> {
    timeout(Duration::from_millis(limits::PEER_HELLO_MS), frame::next_message(frames))
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

/// Another process's message, shortened for the log of this one.
fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS).flat_map(char::escape_debug).collect()
}
