//! One shard's connection to one broker for one class: a queue, and the task that sends it.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use caudal_broker_base::ids::{NodeId, ShardId};
use caudal_net::authority::AuthorityHash;
use caudal_proto::peer::{Class, Envelope, Hello, Purpose};
use tokio::io::AsyncReadExt;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::Transport;
use super::envelope::frame_bytes_max;
use super::frame;
use super::hello::{self, GreetError};
use super::liveness;
use crate::limits;
use crate::mail::peer_event::Undelivered;
use crate::net::tls::Stream;

/// The two ends of a link.
#[derive(Debug, Clone)]
pub(super) struct Route {
    /// The shard that sends.
    pub(super) shard: ShardId,
    pub(super) to: NodeId,
    /// HOST:PORT of its peer listener.
    pub(super) address: String,
    /// The class of its messages.
    pub(super) class: Class,
}

/// A connection after its hello.
struct Connected {
    stream: Stream,
    _lives: liveness::Stream,
}

impl Route {
    async fn connect(&self, transport: &Transport) -> Option<Connected> {
        let Route { shard, to, address, class } = self;
        let directory = &transport.directory;
        if !directory.membership().nodes.contains_key(to) {
            return None;
        }
        let _turn = transport.dials.of(*to).acquire_owned().await.ok()?;
        let mine = Hello {
            shard: shard.0,
            shards: transport.mailboxes.len() as u32,
            ..hello::hello(directory, Purpose::Messages, *class)
        };
        let (frames, theirs) = match hello::greet(address, &mine, directory.tls()).await {
            Ok(answered) => answered,
            Err(error) => {
                if let GreetError::Connect { source, .. } = &error
                    && source.kind() == io::ErrorKind::ConnectionRefused
                    && transport.liveness.refused(*to)
                {
                    directory.note_exit(*to);
                }
                self.note_trouble(transport, error.to_string());
                if let GreetError::Removed { .. } = &error {
                    transport.removed.send_replace(Some(error.to_string()));
                }
                return None;
            }
        };
        let entered = hello::check_answer(&theirs, *to, directory)
            .and_then(|boot| transport.liveness.enter(*to, boot, *class, address, transport.now_ms()));
        match entered {
            Ok(lives) => {
                directory.note_hello(*to, &theirs);
                if *class == Class::Control {
                    transport.troubles.over(*to);
                }
                Some(Connected { stream: frames.into_inner(), _lives: lives })
            }
            Err(refusal) => {
                self.note_trouble(transport, format!("cannot use {address}: {refusal}"));
                None
            }
        }
    }

    /// A replaced broker is still dialled, because it may return. Reaching its successor instead is expected.
    fn note_trouble(&self, transport: &Transport, trouble: String) {
        let (membership, address) = (transport.directory.membership(), &self.address);
        let newer =
            membership.nodes.iter().rfind(|(node, contact)| **node > self.to && contact.address == *address);
        let trouble = newer.map_or(trouble, |(node, _)| {
            format!(
                "node {node} now has the address {address}: check peer.advertise unless it is a replacement"
            )
        });
        transport.troubles.note(self.to, trouble);
    }

    /// A connection to take the place of one that uses `key`, when that is not the first cluster key. So no link depends on an
    /// old key when it is withdrawn.
    async fn replacement(&self, transport: &Transport, key: Option<AuthorityHash>) -> Connected {
        loop {
            transport.directory.tls().signer_differs(key).await;
            match self.connect(transport).await {
                Some(next) if next.stream.key().is_some_and(|new| Some(new) != key) => return next,
                _ => sleep(Duration::from_millis(limits::TLS_REDIAL_MS)).await,
            }
        }
    }
}

/// The state of the queue, for both of its ends.
#[derive(Debug, Default)]
pub(super) struct Gauge {
    connected: AtomicBool,
    bytes: AtomicUsize,
    envelopes: AtomicUsize,
}

impl Gauge {
    /// Whether there is a connection, how many envelopes wait for it, and their bytes.
    pub(super) fn read(&self) -> (bool, usize, usize) {
        let load = |number: &AtomicUsize| number.load(Ordering::Relaxed);
        (self.connected.load(Ordering::Relaxed), load(&self.envelopes), load(&self.bytes))
    }

    fn queued(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.envelopes.fetch_add(1, Ordering::Relaxed);
    }

    fn gone(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.envelopes.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The shard's end. Dropping it closes the connection; waiting messages are reported as dropped.
#[derive(Debug)]
pub(super) struct Link {
    class: Class,
    bytes_max: usize,
    queue: mpsc::Sender<(Envelope, usize)>,
    gauge: Arc<Gauge>,
    _open: oneshot::Sender<()>,
}

impl Link {
    /// Begins to connect, in a task of the current runtime.
    pub(super) fn open(route: Route, transport: Arc<Transport>) -> Link {
        let (queue, waiting) = mpsc::channel(limits::PEER_QUEUE_ENVELOPES);
        let (open, closed) = oneshot::channel();
        let gauge = Arc::new(Gauge::default());
        let class = route.class;
        let bytes_max = queue_bytes_max(class, &transport);
        transport.queues.register(route.to, class, &gauge);
        let task = LinkTask {
            route,
            transport,
            waiting,
            gauge: Arc::clone(&gauge),
            writing: None,
            buffer: BytesMut::new(),
        };
        tokio::spawn(task.run(closed));
        Link { class, bytes_max, queue, gauge, _open: open }
    }

    /// Queues an envelope of `bytes`.
    ///
    /// # Errors
    /// The envelope itself, if there is no connection or the queue is full.
    pub(super) fn push(&self, envelope: Envelope, bytes: usize) -> Result<(), Envelope> {
        let waiting = self.gauge.bytes.load(Ordering::Relaxed);
        // A batch may be larger than a small queue, which is never empty under load.
        let full = waiting + bytes.min(self.bytes_max / 2) > self.bytes_max;
        if !self.gauge.connected.load(Ordering::Relaxed) || full || bytes > frame_bytes_max(self.class) {
            return Err(envelope);
        }
        // Counted before the task can take it out.
        self.gauge.queued(bytes);
        self.queue.try_send((envelope, bytes)).map_err(|refused| {
            self.gauge.gone(bytes);
            refused.into_inner().0
        })
    }
}

fn queue_bytes_max(class: Class, transport: &Transport) -> usize {
    match class {
        Class::Unspecified | Class::Control | Class::Answers => limits::PEER_CONTROL_QUEUE_BYTES_MAX,
        Class::Appends | Class::Bulk => transport.queue_bytes,
    }
}

/// The task's end.
struct LinkTask {
    route: Route,
    transport: Arc<Transport>,
    waiting: mpsc::Receiver<(Envelope, usize)>,
    gauge: Arc<Gauge>,
    /// The envelope that is being written.
    writing: Option<(Envelope, usize)>,
    buffer: BytesMut,
}

impl LinkTask {
    async fn run(mut self, closed: oneshot::Receiver<()>) {
        tokio::select! {
            _ = closed => {}
            () = self.keep_connected() => {}
        }
        self.disconnected();
    }

    /// Connects again after every failure.
    async fn keep_connected(&mut self) {
        let (first, longest) = (*limits::PEER_BACKOFF_MS.start(), *limits::PEER_BACKOFF_MS.end());
        let mut pause = first;
        loop {
            if let Some(mut connected) = self.route.connect(&self.transport).await {
                let since = self.transport.now_ms();
                let end = loop {
                    match self.write_queue(&mut connected.stream).await {
                        Ok(next) => connected = next,
                        Err(end) => break end,
                    }
                };
                self.disconnected();
                drop(connected);
                let Route { shard, to, class, .. } = &self.route;
                tracing::debug!(%shard, node = %to, class = class.as_str_name(), "a connection ended: {end}");
                if self.transport.now_ms() - since > longest {
                    pause = first;
                }
            }
            tokio::select! {
                () = sleep(jittered(pause)) => {}
                () = self.transport.liveness.comes_up(self.route.to) => {}
            }
            pause = (pause * 2).min(longest);
        }
    }

    /// Writes the queue until the connection fails, or another one is ready to replace it between two envelopes.
    async fn write_queue(&mut self, stream: &mut Stream) -> io::Result<Connected> {
        self.gauge.connected.store(true, Ordering::Relaxed);
        let mut replacement = std::pin::pin!(self.route.replacement(&self.transport, stream.key()));
        let (mut incoming, mut outgoing) = tokio::io::split(stream);
        let ended = async {
            match incoming.read_u8().await {
                Ok(_) => io::Error::new(
                    io::ErrorKind::InvalidData,
                    "received unexpected data on a send-only connection",
                ),
                Err(error) => error,
            }
        };
        let (pulse, mut next_pulse) = match self.route.class {
            // The first envelope leaves at once: it shows the other broker that this one is up.
            Class::Control | Class::Unspecified => {
                (Duration::from_millis(limits::PEER_PULSE_MS), Duration::ZERO)
            }
            Class::Answers | Class::Appends | Class::Bulk => (Duration::MAX, Duration::MAX),
        };
        let says_time = self.route.class == Class::Control;
        let clock = self.transport.clock;
        let wall_ms = || says_time.then(|| clock.wall_ms());
        let write = async {
            loop {
                let next = tokio::select! {
                    biased;
                    connected = &mut replacement => return Ok(connected),
                    next = timeout(next_pulse, self.waiting.recv()) => next,
                };
                next_pulse = pulse;
                let written = match next {
                    Ok(Some(next)) => {
                        let (envelope, _) = self.writing.insert(next);
                        envelope.wall_ms = wall_ms();
                        super::gather::write(&mut outgoing, envelope, &mut self.buffer).await
                    }
                    // The shard's end was dropped, so this task ends in a moment.
                    Ok(None) => return Err(io::ErrorKind::BrokenPipe.into()),
                    Err(_) => {
                        let pulse = Envelope { wall_ms: wall_ms(), ..Envelope::default() };
                        frame::write(&mut outgoing, &pulse, &mut self.buffer).await
                    }
                };
                written?;
                if let Some((_, bytes)) = self.writing.take() {
                    self.gauge.gone(bytes);
                }
            }
        };
        tokio::select! {
            end = ended => Err(end),
            end = write => end,
        }
    }

    /// Reports the messages that were not sent.
    fn disconnected(&mut self) {
        self.gauge.connected.store(false, Ordering::Relaxed);
        let mut lost = Vec::new();
        while let Some((envelope, bytes)) = self.writing.take().or_else(|| self.waiting.try_recv().ok()) {
            self.gauge.gone(bytes);
            lost.extend(envelope.messages.iter().filter_map(Undelivered::of));
        }
        self.transport.report(self.route.shard, self.route.to, lost);
    }
}

/// A random pause from half of `pause_ms` to all of it, so that the shards do not all reconnect at the same moment.
fn jittered(pause_ms: u64) -> Duration {
    let half = pause_ms / 2;
    // Without randomness every broker waits for the whole pause.
    let random = getrandom::u64().map_or(half, |random| random % (half + 1));
    Duration::from_millis(half + random)
}
