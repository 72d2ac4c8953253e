//! The peer listener: answers the hello of brokers that connect, and reads their messages.
//!
//! One thread does this for the whole broker, and looks for silent brokers. Messages that producers wait for are read by the
//! shards themselves: they get those connections.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::BytesMut;
use caudal_broker_base::ids::NodeId;
use caudal_proto::peer::{Class, Hello, HelloAnswer, Purpose};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::dial::within;
use super::directory::Contact;
use super::frame::{self, Frames};
use super::hello::{self, HelloRefusal, PeerKind};
use super::questions::{self, Questions};
use super::quotas::Quotas;
use super::reading::{self, Incoming, Sender};
use super::{Stranger, Transport, probes, socket};
use crate::lifecycle::{Lifecycle, Phase};
use crate::limits;
use crate::mail::mailbox::Mail;
use crate::net::tls::{Acceptor, Port, Stream};

/// The pause after `accept` failed, usually because there are no free descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The thread of the peer listener. It ends after the broker's shards, which need other brokers to finish their requests.
#[derive(Debug)]
pub struct PeerThread {
    stop: oneshot::Sender<()>,
    thread: JoinHandle<()>,
}

impl PeerThread {
    /// Starts the thread. `listener` must be non-blocking.
    ///
    /// # Errors
    /// The system cannot start the thread or its runtime.
    pub fn start(
        listener: std::net::TcpListener,
        transport: Arc<Transport>,
        questions: Arc<dyn Questions>,
        life: &Arc<Lifecycle>,
    ) -> io::Result<PeerThread> {
        let runtime = crate::host::executor::build()?;
        let (stop, stopped) = oneshot::channel();
        let needed = life.needs("the peers thread");
        let life = Arc::clone(life);
        let work = async move {
            let _needed = needed;
            tokio::select! {
                _ = stopped => {}
                ended = serve(listener, transport, questions, life) => {
                    if let Err(error) = ended {
                        tracing::error!("cannot use the peer listener: {error}");
                    }
                }
            }
        };
        let thread =
            std::thread::Builder::new().name("peers".to_owned()).spawn(move || runtime.block_on(work))?;
        Ok(PeerThread { stop, thread })
    }

    /// Closes all connections and ends the thread.
    ///
    /// # Errors
    /// The thread panicked.
    pub fn stop(self) -> std::thread::Result<()> {
        // The thread may have ended by itself.
        let _ = self.stop.send(());
        self.thread.join()
    }
}

/// Serves until the future is dropped.
///
/// # Errors
/// The listener cannot be used.
async fn serve(
    listener: std::net::TcpListener,
    transport: Arc<Transport>,
    questions: Arc<dyn Questions>,
    life: Arc<Lifecycle>,
) -> io::Result<()> {
    let listener = TcpListener::from_std(listener)?;
    let handshakes = Arc::new(Handshakes {
        members: Quotas::new(limits::PEER_CONNECTIONS_PER_BROKER_MAX),
        probers: Arc::new(Semaphore::new(limits::PEER_PROBERS_MAX)),
        questioners: Arc::new(Semaphore::new(limits::PEER_QUESTIONERS_MAX)),
        looking: Arc::new(Semaphore::new(1)),
        transport: Arc::clone(&transport),
        questions,
        acceptor: Acceptor::new(transport.directory.tls(), Port::Peer),
        life,
    });
    tokio::select! {
        () = accept_all(&listener, &handshakes) => {}
        () = listen_for_silence(&transport) => {}
    }
    Ok(())
}

async fn listen_for_silence(transport: &Transport) {
    let mut check = interval(Duration::from_millis(limits::PEER_CHECK_MS));
    check.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        check.tick().await;
        transport.liveness.check(transport.now_ms());
    }
}

async fn accept_all(listener: &TcpListener, handshakes: &Arc<Handshakes>) {
    let mut greeted: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        match crate::net::listener::accept(listener).await {
            Ok((stream, from)) => {
                greeted.retain(|one| !one.is_finished());
                if greeted.len() >= limits::PEER_HANDSHAKES_MAX
                    && let Some(oldest) = greeted.pop_front()
                {
                    oldest.abort();
                }
                let handshakes = Arc::clone(handshakes);
                greeted.push_back(tokio::spawn(handshakes.welcome(stream, from)).abort_handle());
            }
            Err(error) => {
                tracing::warn!("cannot accept a connection from a broker: {error}; trying again");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Connections that have not said hello yet.
struct Handshakes {
    transport: Arc<Transport>,
    questions: Arc<dyn Questions>,
    acceptor: Acceptor,
    life: Arc<Lifecycle>,
    members: Quotas,
    probers: Arc<Semaphore>,
    questioners: Arc<Semaphore>,
    /// Held while the cluster is asked for unknown brokers.
    looking: Arc<Semaphore>,
}

/// What follows the hello.
enum Admitted {
    Sender(Sender, OwnedSemaphorePermit),
    Questioner(OwnedSemaphorePermit),
    Prober(NodeId, uuid::Uuid, OwnedSemaphorePermit),
}

impl Handshakes {
    /// Reads and answers the hello. Another task handles what follows, so that this one is short.
    async fn welcome(self: Arc<Self>, stream: TcpStream, from: SocketAddr) {
        if let Err(error) = socket::prepare(&stream) {
            return tracing::debug!(%from, "a connection ended while it was accepted: {error}");
        }
        let stream = match within(limits::PEER_HELLO_MS, self.acceptor.accept(stream)).await {
            Ok(stream) => stream,
            Err(error) => return tracing::debug!(%from, "no handshake: {error}"),
        };
        if stream.is_grpc() {
            let taken = self.take_requests(stream, from);
            return taken
                .unwrap_or_else(|error| tracing::debug!(%from, "forwarded requests are refused: {error}"));
        }
        let mut frames = frame::frames(stream, limits::PEER_HELLO_BYTES_MAX);
        let hello = match hello::read(&mut frames).await {
            Ok(hello) => hello,
            Err(error) => return tracing::debug!(%from, "no hello: {error}"),
        };
        let proved = hello::check_proof(&hello.node_uuid, frames.get_ref(), self.transport.directory.tls());
        let admitted = proved.and_then(|()| self.admit(&hello));
        let refusal = admitted.as_ref().err();
        if let Some(&HelloRefusal::OtherCluster { theirs: cluster, .. }) = refusal {
            let stranger = Stranger { cluster, host: from.ip(), mono_ms: self.transport.now_ms() };
            *self.transport.stranger.lock() = Some(stranger);
        }
        if let Err(error) = self.reply(&mut frames, &hello, refusal).await {
            return tracing::debug!(%from, "the hello cannot be answered: {error}");
        }
        match admitted {
            Ok(Admitted::Sender(sender, permit)) => self.hand_on(frames, sender, permit),
            Ok(Admitted::Prober(node, uuid, permit)) => {
                tokio::spawn(async move {
                    probes::respond(frames, node, uuid, &self.transport).await;
                    drop(permit);
                });
            }
            Ok(Admitted::Questioner(permit)) => {
                let questions = Arc::clone(&self.questions);
                tokio::spawn(async move {
                    questions::answer_all(frames, questions, &hello, &self.transport.directory).await;
                    drop(permit);
                });
            }
            Err(refusal @ HelloRefusal::Twin { .. }) => {
                let text = format!("rejected a connection from {from}: {refusal}");
                self.transport.troubles.note(NodeId(hello.node_id), text);
            }
            Err(refusal) => tracing::debug!(%from, "a connection is refused: {refusal}"),
        }
    }

    /// Passes a member's connection for forwarded requests to a shard.
    fn take_requests(&self, stream: Stream, from: SocketAddr) -> io::Result<()> {
        if matches!(self.life.phase(), Phase::Stopping | Phase::Failed) {
            return Err(io::Error::other("this broker is shutting down"));
        }
        let directory = &self.transport.directory;
        let member =
            |uuid| directory.membership().nodes.keys().copied().find(|node| directory.knows(*node, uuid));
        let Some(node) = stream.broker().and_then(member) else {
            return Err(io::Error::other("the broker is not a member of the cluster"));
        };
        let permit = self.admit_connection(node).map_err(io::Error::other)?;
        self.transport.from_brokers.push(stream, from, permit, self.transport.client_sockets())
    }

    /// Passes a connection to the thread that reads it.
    fn hand_on(&self, frames: Frames, sender: Sender, permit: OwnedSemaphorePermit) {
        let transport = Arc::clone(&self.transport);
        let Some(shard) = sender.reader() else {
            tokio::spawn(async move {
                reading::read(frames, sender, transport).await;
                drop(permit);
            });
            return;
        };
        let node = sender.node;
        match Incoming::new(frames, sender, permit) {
            Ok(incoming) => {
                transport.mailboxes[shard].post(&mut vec![Mail::Connection(incoming.into_task(&transport))])
            }
            Err(error) => tracing::debug!(%node, "a connection cannot be handed on: {error}"),
        }
    }

    /// Asks the cluster for members that joined meanwhile, and connects to them at the addresses that the others know. They are
    /// accepted when they connect again. Only one such question runs at a time, so that strangers cannot cause many.
    fn look_for_newcomers(&self) {
        let Ok(turn) = Arc::clone(&self.looking).try_acquire_owned() else { return };
        let (transport, questions) = (Arc::clone(&self.transport), Arc::clone(&self.questions));
        tokio::spawn(async move {
            for (node, address) in questions.newcomers().await {
                transport.introduce(node, Contact { uuid: None, address });
            }
            sleep(Duration::from_millis(limits::PEER_LOOK_MS)).await;
            drop(turn);
        });
    }

    fn admit_connection(&self, member: NodeId) -> Result<OwnedSemaphorePermit, HelloRefusal> {
        room(&self.members.of(member), limits::PEER_CONNECTIONS_PER_BROKER_MAX)
    }

    fn admit(&self, hello: &Hello) -> Result<Admitted, HelloRefusal> {
        let transport = &self.transport;
        match hello::check(hello, &transport.directory, transport.mailboxes.len())? {
            PeerKind::Questioner { member } => {
                if let Some((node, boot)) = member {
                    transport.liveness.check_twin(node, boot, transport.now_ms())?;
                }
                let permit = room(&self.questioners, limits::PEER_QUESTIONERS_MAX)?;
                Ok(Admitted::Questioner(permit))
            }
            PeerKind::Prober { node, uuid, boot } => {
                transport.liveness.check_twin(node, boot, transport.now_ms())?;
                Ok(Admitted::Prober(node, uuid, room(&self.probers, limits::PEER_PROBERS_MAX)?))
            }
            PeerKind::Newcomer { node } => {
                *transport.unknown_member.lock() = Some(node);
                self.look_for_newcomers();
                Err(HelloRefusal::UnknownNode { node })
            }
            PeerKind::Member { node, uuid, boot, class, shard } => {
                let permit = self.admit_connection(node)?;
                let now = transport.now_ms();
                let lives = transport.liveness.enter(node, boot, class, &hello.peer_address, now)?;
                transport.directory.note_hello(node, hello);
                transport.directory.note_boot(boot);
                Ok(Admitted::Sender(Sender { node, uuid, boot, class, shard, lives }, permit))
            }
        }
    }

    async fn reply(
        &self,
        frames: &mut Frames,
        hello: &Hello,
        refusal: Option<&HelloRefusal>,
    ) -> io::Result<()> {
        let mine = hello::hello(&self.transport.directory, Purpose::Unspecified, Class::Unspecified);
        let refused = refusal.map(ToString::to_string).unwrap_or_default();
        let twin = matches!(refusal, Some(HelloRefusal::Twin { .. }));
        let removed = matches!(refusal, Some(HelloRefusal::Removed { .. }));
        // A process without the key learns nothing of the cluster.
        let hello =
            (refusal != Some(&HelloRefusal::Plaintext)).then_some(Hello { purpose: hello.purpose, ..mine });
        let answer = HelloAnswer { hello, refused, twin, removed };
        within(limits::PEER_HELLO_MS, frame::write(frames.get_mut(), &answer, &mut BytesMut::new())).await
    }
}

fn room(of: &Arc<Semaphore>, max: usize) -> Result<OwnedSemaphorePermit, HelloRefusal> {
    Arc::clone(of).try_acquire_owned().map_err(|_| HelloRefusal::Full { max })
}
