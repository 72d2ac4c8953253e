//! Accepts connections within the limits of their listener, and passes them to its server when they have begun their protocol.

mod limit;

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::sleep;

pub use self::limit::ConnectionLimit;
pub(super) use self::limit::Room;
use super::connections::{Connection, Counted};
pub use super::socket::{ClientSockets, SocketMemory};
use super::socket::{Role, Socket, Tracked};
use super::tls::{Acceptor, Detached, Proof, Stream};
use crate::lifecycle::{Lifecycle, Phase};
use crate::limits;
use crate::meters::ShardMeter;

/// The first bytes that clients of a listener send.
#[derive(Debug, Clone, Copy)]
pub struct Greeting {
    /// The listener's configuration key.
    pub key: &'static str,
    pub first: u8,
    /// How many bytes they send at once.
    pub bytes: usize,
}

/// First bytes of clients that belong to another listener, with an explanation for operators.
const STRANGERS: [(u8, &str); 4] = [
    (0, "the Kafka protocol, which is served at kafka.listen"),
    (b'P', "gRPC, which is served at grpc.listen"),
    (b'G', "HTTP/1, which is served at http.listen (metrics and readiness)"),
    (0x16, "TLS, which needs a cluster key: create one with `caudal security init`"),
];

/// Logs once for each protocol that a client uses the wrong listener.
#[derive(Debug)]
struct Strangers {
    greeting: Greeting,
    /// Which of [`STRANGERS`] were logged, one bit each.
    told: AtomicU8,
}

impl Strangers {
    /// The explanation for a client with this first byte, unless it was logged before.
    fn unheard(&self, first: u8) -> Option<&'static str> {
        // The listeners for HTTP/2 also serve HTTP/1.
        let is_own = first == self.greeting.first || (first, self.greeting.first) == (b'G', b'P');
        let at = STRANGERS.iter().position(|(known, _)| *known == first && !is_own)?;
        let bit = 1 << at;
        (self.told.fetch_or(bit, Ordering::Relaxed) & bit == 0).then_some(STRANGERS[at].1)
    }
}

/// Accepted connections that the server has not taken over yet.
const ACCEPTED_WAITING: usize = 64;

/// The pause after `accept` failed, usually because there are no free descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Connections for forwarded requests, on their way from the peer listener to the gRPC server of any shard.
#[derive(Debug)]
pub struct FromBrokers {
    sender: mpsc::Sender<(Detached, SocketAddr, Room)>,
    receiver: tokio::sync::Mutex<mpsc::Receiver<(Detached, SocketAddr, Room)>>,
}

impl Default for FromBrokers {
    fn default() -> FromBrokers {
        let (sender, receiver) = mpsc::channel(limits::FORWARD_CONNECTIONS_WAITING);
        FromBrokers { sender, receiver: receiver.into() }
    }
}

impl FromBrokers {
    /// Queues a connection. `permit` is held as long as it is open.
    pub(super) fn push(
        &self,
        mut stream: Stream,
        from: SocketAddr,
        permit: OwnedSemaphorePermit,
        sockets: &Arc<ClientSockets>,
    ) -> io::Result<()> {
        stream.socket_mut().track(sockets)?;
        let waiting = (stream.detach()?, from, Room::of_broker(permit));
        self.sender
            .try_send(waiting)
            .map_err(|_| io::Error::other("too many connections are waiting for a shard"))
    }

    /// The next connection, in the current runtime; `None` if it has failed.
    async fn next(&self, meter: &Arc<ShardMeter>) -> Option<Connection> {
        let (stream, from, room) = self.receiver.lock().await.recv().await?;
        Some(Connection::new(stream.attach().ok()?, from, room, Counted::new(meter)))
    }
}

/// Where a server gets its connections.
pub type Accepted = mpsc::Receiver<io::Result<Connection>>;

/// One socket that clients connect to.
#[derive(Debug)]
pub struct ClientListener {
    pub socket: std::net::TcpListener,
    pub limit: ConnectionLimit,
    /// What clients must send in time.
    pub greeting: Greeting,
    pub acceptor: Acceptor,
    pub meter: Arc<ShardMeter>,
    /// Further connections for the same server.
    pub brokers: Option<Arc<FromBrokers>>,
    /// Where the socket and its connections are tracked.
    pub sockets: Arc<ClientSockets>,
    /// Where the kernel's buffers of its connections are counted.
    pub memory: Option<Arc<SocketMemory>>,
}

impl ClientListener {
    /// Accepts connections from the phase `Serving` until the broker stops.
    ///
    /// # Errors
    /// The socket cannot be used.
    pub fn accept(self, life: Arc<Lifecycle>) -> io::Result<Accepted> {
        let (connections, accepting) = self.accepting()?;
        tokio::spawn(async move {
            life.reached(Phase::Serving).await;
            tokio::select! {
                // A broker that stops before it is ready must not accept the connections that are waiting.
                biased;
                () = life.reached(Phase::Stopping) => {}
                () = accepting => {}
            }
        });
        Ok(connections)
    }

    /// The connections, and the future that accepts them until it is dropped.
    ///
    /// # Errors
    /// The socket cannot be used.
    pub fn accepting(self) -> io::Result<(Accepted, impl Future<Output = ()>)> {
        let ClientListener { socket, limit, greeting, acceptor, meter, brokers, sockets, memory } = self;
        let mut socket = Tracked::new(TcpListener::from_std(socket)?);
        socket.track(&sockets, Role::Listener)?;
        let (accepted, connections) = mpsc::channel(ACCEPTED_WAITING);
        let strangers = Strangers { greeting, told: AtomicU8::new(0) };
        let this = Arc::new(Accepting {
            acceptor,
            strangers,
            logged_failures: Mutex::default(),
            meter,
            memory,
            accepted,
        });
        Ok((connections, async move {
            tokio::join!(this.clients(socket.get(), limit, &sockets), this.brokers(brokers));
        }))
    }
}

/// What the new connections of one listener share.
struct Accepting {
    acceptor: Acceptor,
    strangers: Strangers,
    /// The reasons of failed TLS handshakes that were logged as warnings.
    logged_failures: Mutex<BTreeSet<String>>,
    meter: Arc<ShardMeter>,
    memory: Option<Arc<SocketMemory>>,
    accepted: mpsc::Sender<io::Result<Connection>>,
}

impl Accepting {
    async fn clients(
        self: &Arc<Self>,
        listener: &TcpListener,
        limit: ConnectionLimit,
        sockets: &Arc<ClientSockets>,
    ) {
        self.meter.listeners.lock().push(limit.gauge());
        loop {
            match super::listener::accept(listener).await {
                Ok((tcp, peer)) => {
                    let mut socket = Socket::new(tcp);
                    // At the limit, this connection waits here, and further ones wait in the kernel.
                    if socket.track(sockets).is_ok()
                        && let Some(room) = limit.admit(peer.ip()).await
                    {
                        tokio::spawn(Arc::clone(self).hand_over(socket, peer, room));
                    }
                }
                Err(error) => {
                    tracing::warn!("cannot accept a connection: {error}; trying again");
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    async fn brokers(&self, brokers: Option<Arc<FromBrokers>>) {
        let Some(brokers) = brokers else { return };
        while let Ok(place) = self.accepted.reserve().await {
            if let Some(connection) = brokers.next(&self.meter).await {
                place.send(Ok(connection));
            }
        }
    }

    /// Passes a connection to the server once the client has sent its first bytes, or has finished its TLS handshake. Until then
    /// it only costs a small task, and not the server's buffers, which are ten times as large. It counts all the same.
    async fn hand_over(self: Arc<Self>, socket: Socket, peer: SocketAddr, room: Room) {
        let counted = Counted::new(&self.meter);
        let mut overdue = Box::pin(sleep(Duration::from_millis(limits::HANDSHAKE_MS)));
        let begun = tokio::select! {
            begun = self.begin(socket, peer) => begun,
            () = overdue.as_mut() => return,
            () = self.accepted.closed() => return,
        };
        let Greeting { key, bytes, .. } = self.strangers.greeting;
        match begun {
            Ok(io) => {
                let connection = Connection::new(io, peer, room, counted).expecting(bytes, overdue);
                // A server that has ended takes no connections.
                let _ = self.accepted.send(Ok(connection)).await;
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData && self.is_new_failure(&error) => {
                tracing::warn!(client = %peer, "a TLS handshake at {key} failed: {error}; log.level=debug shows repeats");
            }
            Err(error) => tracing::debug!(client = %peer, "a connection at {key} ended as it began: {error}"),
        }
    }

    fn is_new_failure(&self, error: &io::Error) -> bool {
        let mut logged = self.logged_failures.lock();
        logged.len() < limits::TLS_FAILURES_LOGGED_MAX && logged.insert(error.to_string())
    }

    async fn begin(&self, mut socket: Socket, peer: SocketAddr) -> io::Result<Stream> {
        let tcp = socket.tcp()?;
        tcp.set_nodelay(true)?;
        let mut first = [0];
        if tcp.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(memory) = &self.memory {
            socket.count_buffers(Arc::clone(memory));
        }
        let io = self.acceptor.accept_socket(socket).await?;
        if io.proof() == Proof::Plaintext
            && let Some(speaks) = self.strangers.unheard(first[0])
        {
            tracing::warn!(client = %peer, "a client at {} speaks {speaks}", self.strangers.greeting.key);
        }
        Ok(io)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::io::Read;
    use std::net::{Ipv4Addr, TcpStream};
    use std::task::Poll;

    use socket2::{Domain, Socket, Type};
    use tokio::io::AsyncReadExt;
    use tokio::sync::Semaphore;
    use tokio::time::timeout;

    use super::*;
    use crate::net::tls::Port;

    /// It only ends a test that hangs.
    const PATIENCE: Duration = Duration::from_secs(30);

    fn connect(from: Ipv4Addr, to: SocketAddr) -> TcpStream {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from((from, 0)).into()).unwrap();
        socket.connect(&to.into()).unwrap();
        socket.into()
    }

    /// A listener for four connections.
    fn listening(sockets: Arc<ClientSockets>) -> (SocketAddr, Accepted) {
        listening_within(ConnectionLimit::new(4), sockets)
    }

    fn listening_within(limit: ConnectionLimit, sockets: Arc<ClientSockets>) -> (SocketAddr, Accepted) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let to = listener.local_addr().unwrap();
        let greeting = Greeting { key: "grpc.listen", first: b'x', bytes: 1 };
        let life = Arc::<Lifecycle>::default();
        life.serve();
        let (acceptor, meter) = (Acceptor::new(&Arc::default(), Port::Grpc), Arc::new(ShardMeter::new(&[])));
        let listener = ClientListener {
            socket: listener,
            limit,
            greeting,
            acceptor,
            meter,
            brokers: None,
            sockets,
            memory: None,
        };
        (to, listener.accept(life).unwrap())
    }

    #[tokio::test]
    async fn an_end_is_noticed_behind_what_was_not_read() {
        let (to, mut accepted) = listening(Arc::default());
        let mut client = connect(Ipv4Addr::LOCALHOST, to);
        io::Write::write_all(&mut client, b"x and more").unwrap();
        let connection = accepted.recv().await.unwrap().unwrap();
        let mut ended = std::pin::pin!(connection.ended());
        assert!(poll_fn(|cx| Poll::Ready(ended.as_mut().poll(cx).is_pending())).await);
        drop(client);
        ended.await;
    }

    #[tokio::test]
    async fn one_client_leaves_connections_for_others() {
        let (to, mut accepted) = listening(Arc::default());
        let (greedy, other) = (Ipv4Addr::new(127, 0, 0, 1), Ipv4Addr::new(127, 0, 0, 2));
        let mut open = Vec::new();
        for from in [greedy, greedy, other] {
            let mut connection = connect(from, to);
            io::Write::write_all(&mut connection, b"x").unwrap();
            open.push((connection, accepted.recv().await.unwrap().unwrap()));
        }
        let mut more = connect(greedy, to);
        let closed = tokio::task::spawn_blocking(move || more.read(&mut [0; 1])).await.unwrap();
        assert!(matches!(closed, Ok(0) | Err(_)), "it has half of them");
        open.remove(0);
        let mut connection = connect(greedy, to);
        io::Write::write_all(&mut connection, b"x").unwrap();
        assert_eq!(accepted.recv().await.unwrap().unwrap().peer().ip(), greedy);
    }

    #[tokio::test]
    async fn the_shards_share_the_connections_of_a_listener() {
        let limit = ConnectionLimit::new(8);
        let (busy, mut accepted) = listening_within(limit.clone(), Arc::default());
        let (idle, _accepted) = listening_within(limit, Arc::default());
        let mut open = Vec::new();
        for _ in 0..4 {
            open.push((greet(busy), accepted.recv().await.unwrap().unwrap()));
        }
        let fifth = greet(idle);
        assert!(tokio::task::spawn_blocking(|| is_disconnected(fifth, || ())).await.unwrap());
    }

    fn greet(to: SocketAddr) -> TcpStream {
        let mut client = connect(Ipv4Addr::LOCALHOST, to);
        io::Write::write_all(&mut client, b"x").unwrap();
        client
    }

    /// Blocks the thread, and calls `step` before each check.
    fn is_disconnected(mut client: TcpStream, step: impl Fn()) -> bool {
        client.set_read_timeout(Some(PATIENCE / 100)).unwrap();
        (0..100).any(|_| {
            step();
            !client.read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        })
    }

    #[tokio::test]
    async fn the_clients_of_a_blocked_shard_are_disconnected_until_it_resumes() {
        let sockets = Arc::<ClientSockets>::default();
        let (to, mut accepted) = listening(Arc::clone(&sockets));
        let silent = connect(Ipv4Addr::LOCALHOST, to);
        let served = greet(to);
        let mut connection = accepted.recv().await.unwrap().unwrap();
        connection.reattach().unwrap();

        // Until the next await, this runtime is a blocked shard.
        assert!(is_disconnected(served, || sockets.suspend()), "an open connection");
        assert!(is_disconnected(silent, || sockets.suspend()), "one in its handshake");
        assert!(is_disconnected(greet(to), || sockets.suspend()), "a new one");

        let unread = timeout(PATIENCE, connection.read_u8()).await.unwrap();
        assert!(unread.is_err() || !cfg!(target_os = "linux"), "the abandoned request is discarded");
        drop(connection);
        let late = greet(to);
        let is_rejected = tokio::task::spawn_blocking(|| is_disconnected(late, || ())).await.unwrap();
        assert!(is_rejected, "a shard that is not blocked rejects clients too");

        sockets.resume();
        let _client = greet(to);
        let mut connection = timeout(PATIENCE, accepted.recv()).await.unwrap().unwrap().unwrap();
        assert_eq!(connection.read_u8().await.unwrap(), b'x');
    }

    #[tokio::test]
    async fn a_forwarded_connection_that_waits_for_a_blocked_shard_is_disconnected() {
        let (server, mut client) = crate::net::tls::tests::pair().await;
        let from = server.socket().tcp().unwrap().peer_addr().unwrap();
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let sockets = Arc::<ClientSockets>::default();
        let queue = FromBrokers::default();
        queue.push(server, from, permit, &sockets).unwrap();
        sockets.suspend();
        assert!(timeout(PATIENCE, client.read_u8()).await.unwrap().is_err());
    }

    #[test]
    fn each_protocol_at_the_wrong_port_is_told_once() {
        let greeting = Greeting { key: "grpc.listen", first: b'P', bytes: 33 };
        let strangers = Strangers { greeting, told: AtomicU8::new(0) };
        assert_eq!([strangers.unheard(b'P'), strangers.unheard(b'G')], [None; 2], "its own clients");
        assert!(strangers.unheard(0).is_some_and(|speaks| speaks.contains("kafka.listen")));
        assert!(strangers.unheard(0x16).is_some_and(|speaks| speaks.contains("TLS")));
        assert_eq!((strangers.unheard(0), strangers.unheard(b'x')), (None, None));
    }
}
