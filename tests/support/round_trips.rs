//! Counts the sequential round trips of a client, with a relay in front of a broker's gRPC listener.
//!
//! A request is in round N + 1 if the client may have seen a response of round N before it sent it. So a loop that awaits
//! 100 requests takes 100 rounds on any machine, and 100 concurrent requests take one. The relay holds responses until the
//! client is idle, which keeps concurrent requests in one round.
//!
//! ```text
//! let [few, many] = sizes().map(|size| {
//!     let distant = Distant::start(Fixture::new().topic(format!("orders -p {size}")));
//!     distant.count(|| distant.ok("topic describe orders"))
//! });
//! assert_flat("topic describe", few, many);
//! ```

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use caudal_harness::port::Port;
use caudal_harness::{Broker, Cli, Fixture, suite};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::http2::PREFACE;

/// A client that has sent nothing for this long is taken to be waiting. Longer delays would reach the SDK's own timeouts.
const IDLE: Duration = Duration::from_millis(15);

/// More responses wait in the socket.
const HELD_FRAMES_MAX: usize = 10_000;

/// The small and the large number of resources.
pub fn sizes() -> [usize; 2] {
    [10, suite::size(100, 1_000)]
}

/// Whether the rounds with the two [`sizes`] show that no resource has a round trip of its own.
///
/// The margin is for limits of concurrency, heartbeats, and a client that a busy machine stops between concurrent requests.
/// One round trip per resource adds at least 90 on any machine.
pub fn is_flat(few: usize, many: usize) -> bool {
    many <= few + 35 + sizes()[1] / 5
}

#[track_caller]
pub fn assert_flat(what: &str, few: usize, many: usize) {
    assert!(few > 0, "{what}: no request passed the relay");
    assert!(is_flat(few, many), "{what}: {few} and {many} round trips with {:?} resources", sizes());
}

/// A single broker that advertises its relay. It dereferences to a [`Cli`] that connects through the relay.
pub struct Distant {
    pub broker: Broker,
    cli: Cli,
    rounds: Arc<Mutex<Rounds>>,
    _port: Port,
    /// Dropping it stops the relay.
    _running: oneshot::Sender<()>,
}

impl Deref for Distant {
    type Target = Cli;

    fn deref(&self) -> &Cli {
        &self.cli
    }
}

impl Distant {
    pub fn start(fixture: Fixture) -> Distant {
        let port = Port::reserve().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        listener.set_nonblocking(true).unwrap();

        let rounds = Arc::<Mutex<Rounds>>::default();
        let (running, stopped) = oneshot::channel();
        let relay = accept(listener, port.address(), rounds.clone());
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.spawn(relay);
            let _dropped = runtime.block_on(stopped);
        });

        let fixture = fixture.setting(format!("grpc.listen={}", port.address()));
        let broker = fixture.setting(format!("grpc.advertise={address}")).broker();
        let cli = broker.at(&address);
        Distant { broker, cli, rounds, _port: port, _running: running }
    }

    /// The sequential round trips that all clients make during `work`.
    pub fn count<T>(&self, work: impl FnOnce() -> T) -> usize {
        self.begin();
        work();
        self.finish()
    }

    /// Starts a count. Outside of one, the relay delays nothing.
    pub fn begin(&self) {
        *self.rounds.lock().unwrap() = Rounds { is_counting: true, ..Rounds::default() };
    }

    /// The sequential round trips since [`Distant::begin`].
    pub fn finish(&self) -> usize {
        std::mem::take(&mut *self.rounds.lock().unwrap()).completed
    }
}

/// The number of a connection, and an HTTP/2 stream of it.
type StreamId = (usize, usize);

#[derive(Default)]
struct Rounds {
    is_counting: bool,
    /// The latest round of which a client has received a response.
    completed: usize,
    /// The round of each stream's latest request.
    requests: BTreeMap<StreamId, usize>,
    held_until: Option<Instant>,
}

async fn accept(listener: std::net::TcpListener, broker: String, rounds: Arc<Mutex<Rounds>>) {
    let listener = TcpListener::from_std(listener).unwrap();

    for connection in 0.. {
        let (client, _) = listener.accept().await.unwrap();
        tokio::spawn(relay(connection, client, broker.clone(), rounds.clone()));
    }
}

async fn relay(
    number: usize,
    client: TcpStream,
    broker: String,
    rounds: Arc<Mutex<Rounds>>,
) -> io::Result<()> {
    let broker = TcpStream::connect(&broker).await?;
    client.set_nodelay(true)?;
    broker.set_nodelay(true)?;

    let mut first = [0];
    client.peek(&mut first).await?;
    let connection = Connection { number, is_tls: first[0] != PREFACE[0] };

    let (from_client, to_client) = client.into_split();
    let (from_broker, to_broker) = broker.into_split();
    let (hold, held) = mpsc::channel(HELD_FRAMES_MAX);
    tokio::spawn(pass_requests(connection, from_client, to_broker, rounds.clone()));
    tokio::spawn(hold_responses(connection, from_broker, hold, rounds.clone()));
    pass_responses(held, to_client, rounds).await
}

async fn pass_requests(
    connection: Connection,
    mut client: OwnedReadHalf,
    mut broker: OwnedWriteHalf,
    rounds: Arc<Mutex<Rounds>>,
) -> io::Result<()> {
    if !connection.is_tls {
        let mut preface = [0; PREFACE.len()];
        client.read_exact(&mut preface).await?;
        broker.write_all(&preface).await?;
    }

    loop {
        let (frame, stream) = connection.read_frame(&mut client).await?;
        if let Some(stream) = stream {
            let mut rounds = rounds.lock().unwrap();
            if rounds.is_counting {
                let round = rounds.completed + 1;
                rounds.requests.insert(stream, round);
                rounds.held_until = Some(Instant::now() + IDLE);
            }
        }
        broker.write_all(&frame).await?;
    }
}

/// Queues each frame with the round of the request that it responds to.
async fn hold_responses(
    connection: Connection,
    mut broker: OwnedReadHalf,
    hold: mpsc::Sender<(Vec<u8>, Option<usize>)>,
    rounds: Arc<Mutex<Rounds>>,
) -> io::Result<()> {
    loop {
        let (frame, stream) = connection.read_frame(&mut broker).await?;
        let round = stream.and_then(|id| rounds.lock().unwrap().requests.get(&id).copied());
        hold.send((frame, round)).await.map_err(io::Error::other)?;
    }
}

async fn pass_responses(
    mut held: mpsc::Receiver<(Vec<u8>, Option<usize>)>,
    mut client: OwnedWriteHalf,
    rounds: Arc<Mutex<Rounds>>,
) -> io::Result<()> {
    let held_until = || rounds.lock().unwrap().held_until.filter(|until| *until > Instant::now());

    while let Some((mut bytes, mut round)) = held.recv().await {
        while let Some(until) = round.and(held_until()) {
            sleep_until(until).await;
        }

        // Everything that has been held arrives together.
        while let Ok((frame, its_round)) = held.try_recv() {
            bytes.extend(frame);
            round = round.max(its_round);
        }
        if let Some(round) = round {
            let mut rounds = rounds.lock().unwrap();
            rounds.completed = rounds.completed.max(round);
        }
        client.write_all(&bytes).await?;
    }
    Ok(())
}

#[derive(Clone, Copy)]
struct Connection {
    number: usize,
    is_tls: bool,
}

impl Connection {
    /// An HTTP/2 frame, and its stream if it is a part of a request or a response: `DATA` or `HEADERS`. With TLS it is a
    /// record, and all records count as one stream, which can only overstate the rounds.
    async fn read_frame(self, from: &mut OwnedReadHalf) -> io::Result<(Vec<u8>, Option<StreamId>)> {
        let mut frame = vec![0; if self.is_tls { 5 } else { 9 }];
        from.read_exact(&mut frame).await?;

        let number = |bytes: &[u8]| bytes.iter().fold(0, |number, byte| number << 8 | usize::from(*byte));
        let (length, stream) = match self.is_tls {
            true => (number(&frame[3..]), Some(0)),
            false => (number(&frame[..3]), (frame[3] <= 1).then(|| number(&frame[5..]))),
        };

        let head = frame.len();
        frame.resize(head + length, 0);
        from.read_exact(&mut frame[head..]).await?;
        Ok((frame, stream.filter(|_| length > 0).map(|stream| (self.number, stream))))
    }
}
