//! A client's connection, and the authentication of protocols that send credentials with each request. There the caller belongs
//! to the request and not to the connection, which a proxy may share among clients.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};

use aws_lc_rs::digest::{SHA256, SHA256_OUTPUT_LEN, digest};
use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::UserId;
use caudal_broker_runtime::net::closer::Closer;
use caudal_broker_runtime::net::connections::Connection;
use caudal_broker_runtime::net::tls::{Mode, Proof};
use caudal_broker_runtime::pacing::outstanding::Outstanding;
use caudal_proto::rpc::CLUSTER_ID_HEADER;
use parking_lot::{Mutex, MutexGuard};
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{Extensions, HeaderMap};

use super::Security;
use super::caller::{Caller, Identity, Login};
use super::needs::Needs;
use super::quotas::CountedConnection;
use crate::RequestContext;
use crate::access::headers::{CALLER, ForwardHeaders};
use crate::budget::slots::Origin;
use crate::budget::{Progress, RequestSlot};
use crate::errors::invalid;
use crate::limits::LOGINS_PER_CONNECTION_MAX;

/// What the broker knows about one connection.
pub struct ClientConnection {
    pub(crate) anonymous: Caller,
    pub(super) proof: Proof,
    pub(crate) closer: Arc<Closer>,
    pub(crate) outstanding: Arc<Outstanding>,
    pub(crate) origin: Arc<Origin>,
    /// In monotonic milliseconds.
    pub(crate) accepted_ms: u64,
    /// Whether [`RequestContext::close_when_redirecting`] was called for it.
    pub(crate) is_watched: AtomicBool,
    /// Whether [`RequestContext::close_when_idle`] is waiting for it.
    pub(crate) is_closing: AtomicBool,
    /// What higher modules keep for as long as the connection lasts.
    pub(crate) attached: Mutex<Extensions>,
    /// See [`ClientConnection::limit_turns`]; 0 if there is no limit.
    turn_bytes: AtomicUsize,
    proven: Mutex<Proven>,
}

#[derive(Default)]
struct Proven {
    /// The newest first. A password is derived once, and not for each request.
    logins: VecDeque<Remembered>,
    counted: BTreeMap<UserId, CountedConnection>,
}

/// What a header `authorization` has proved.
struct Remembered {
    /// A token can have kilobytes.
    header_hash: [u8; SHA256_OUTPUT_LEN],
    identity: Identity,
    /// By the monotonic clock.
    until_ms: u64,
}

fn hash(header: &[u8]) -> [u8; SHA256_OUTPUT_LEN] {
    digest(&SHA256, header).as_ref().try_into().expect("invariant: that is the length of this digest")
}

impl RequestContext {
    /// Registers a new connection of a listener. If clients must authenticate, it is closed unless it does so in time.
    pub fn accept(&self, listener: &'static str, connection: &Connection) -> ClientConnection {
        let accepted_ms = self.clock.now().mono_ms;
        let client = ClientConnection { accepted_ms, ..ClientConnection::new(listener, connection) };
        if !matches!(client.proof, Proof::Broker | Proof::Operator) {
            self.security.unproven.add(&client.closer, accepted_ms);
        }
        client
    }

    /// The handle for one request over HTTP. Takes its slot, authenticates it by its headers or by the client's certificate, and
    /// waits for the user's quota of requests.
    ///
    /// # Errors
    /// The request is for another cluster. The client has too many requests, or lacks TLS, valid credentials, or its permission on the cluster.
    pub async fn begin_request(
        &self,
        client: &ClientConnection,
        needs: Needs,
        headers: &HeaderMap,
    ) -> Result<RequestContext, Refusal> {
        if headers.get(CLUSTER_ID_HEADER).is_some_and(|id| id != self.cluster_id()) {
            return Err(Refusal::WrongCluster);
        }
        let slot = Some(Arc::new(self.take_slot(client)?));
        let caller = client.admit(self, needs, headers).await?;
        let context =
            RequestContext { caller, slot, forwarding: ForwardHeaders::of(headers), ..self.clone() };
        context.apply_quotas().await?;
        Ok(context)
    }

    /// For a stream, which must end with its caller's login; `None` if the caller is no user.
    pub fn stream_login(&self) -> Option<StreamLogin> {
        self.caller.login().map(|login| StreamLogin::new(&self.security, login))
    }

    /// Takes a slot for the next request of a connection.
    ///
    /// # Errors
    /// `Throttled`: the client or the shard has too many requests.
    pub fn take_slot(&self, client: &ClientConnection) -> Result<RequestSlot, Refusal> {
        self.slots.take(&client.origin)
    }

    /// Closes the connection if the client stops sending a request, or stops reading a response.
    pub fn watch_progress(&self, client: &ClientConnection) -> Arc<Progress> {
        self.slots.stalls.watch(Arc::clone(&client.outstanding), Arc::clone(&client.closer))
    }
}

impl ClientConnection {
    /// A connection that is not registered, because the broker is still starting.
    pub fn new(listener: &'static str, connection: &Connection) -> ClientConnection {
        let caller = Caller::connected(connection.peer().ip(), listener, &connection.proof());
        ClientConnection::of(caller, connection.proof(), connection.closer(), connection.outstanding())
    }

    /// A plaintext connection without a socket, for the unit tests of listeners.
    pub fn detached() -> ClientConnection {
        ClientConnection::of(Caller::NOBODY, Proof::Plaintext, Arc::default(), Arc::new(Outstanding::new(1)))
    }

    fn of(
        anonymous: Caller,
        proof: Proof,
        closer: Arc<Closer>,
        outstanding: Arc<Outstanding>,
    ) -> ClientConnection {
        let origin = Arc::new(Origin::new(anonymous.address, Arc::clone(&closer)));
        ClientConnection {
            anonymous,
            proof,
            closer,
            outstanding,
            origin,
            accepted_ms: 0,
            is_watched: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            attached: Mutex::default(),
            turn_bytes: AtomicUsize::new(0),
            proven: Mutex::default(),
        }
    }

    /// Lets the client log in without TLS.
    pub fn allow_plaintext(&mut self) {
        self.anonymous.allows_plaintext = true;
    }

    pub(crate) fn address(&self) -> IpAddr {
        self.anonymous.address
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Relaxed)
    }

    /// Closes the connection at once, which aborts its requests.
    pub fn close(&self) {
        self.closer.close();
    }

    /// From now on, the listener lets other tasks run whenever it has read this many bytes from the connection.
    pub fn limit_turns(&self, bytes: usize) {
        self.turn_bytes.store(bytes, Ordering::Relaxed);
    }

    pub fn turn_bytes(&self) -> Option<usize> {
        Some(self.turn_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0)
    }

    pub fn is_encrypted(&self) -> bool {
        self.proof != Proof::Plaintext
    }

    /// Whether its certificate shows that it has the cluster key.
    pub(crate) fn is_operator(&self) -> bool {
        self.proof == Proof::Operator
    }

    /// Counts the connection against the quota of this caller's user, and of no other.
    pub(super) fn count_only(&self, security: &Security, caller: &Caller) -> Result<(), Refusal> {
        let counted = &mut self.proven().counted;
        counted.clear();
        counted.extend(caller.login().map(|login| login.user).zip(security.count_connection(caller)?));
        Ok(())
    }

    /// The caller of a request that may go on to its service.
    ///
    /// # Errors
    /// It lacks TLS, a login, or its right on the cluster.
    async fn admit(
        &self,
        context: &RequestContext,
        needs: Needs,
        headers: &HeaderMap,
    ) -> Result<Caller, Refusal> {
        let (security, clock) = (&*context.security, context.clock);
        let mut caller = Caller { needs, ..self.anonymous.clone() };
        if security.mode == Mode::Open || needs == Needs::Nothing {
            return Ok(caller);
        }
        match headers.get(CALLER).filter(|_| self.proof == Proof::Broker) {
            Some(named) => {
                let listeners = context.about.endpoints.keys().copied().chain(["http"]);
                let named = named.to_str().ok().and_then(|named| security.forwarded(named, listeners));
                caller = Caller { needs, ..named.ok_or_else(|| invalid(CALLER, "no caller is specified"))? };
            }
            None => {
                let header = headers.get(AUTHORIZATION).map_or(&[][..], |value| value.as_bytes());
                caller.identity = match self.remembered(security, header, clock.now().mono_ms) {
                    Some(identity) => identity,
                    // Boxed, or every request would carry the memory of a login.
                    None => Box::pin(self.log_in(security, header)).await?,
                };
            }
        }
        security.admit_call(&caller).map(|()| caller)
    }

    pub(crate) fn remembered(&self, security: &Security, header: &[u8], now_ms: u64) -> Option<Identity> {
        let header_hash = hash(header);
        let proven = self.proven();
        let Remembered { identity, until_ms, .. } =
            proven.logins.iter().find(|it| it.header_hash == header_hash)?;

        let has_ended = matches!(identity, Identity::User(login) if security.time_left(login).is_err());
        (now_ms < *until_ms && !has_ended).then(|| identity.clone())
    }

    async fn log_in(&self, security: &Security, header: &[u8]) -> Result<Identity, Refusal> {
        let (identity, until_ms) = match header {
            [] => (security.of_certificate(&self.anonymous, &self.proof), u64::MAX),
            header => security.by_header(&self.anonymous, header).await?,
        };
        self.remember(security, header, identity, until_ms)
    }

    /// Completes a login, and counts the connection against its user's quota.
    pub(crate) fn remember(
        &self,
        security: &Security,
        header: &[u8],
        identity: Identity,
        until_ms: u64,
    ) -> Result<Identity, Refusal> {
        let caller = Caller { identity, needs: Needs::Login, ..self.anonymous.clone() };
        if caller.is_anonymous() {
            return Ok(caller.identity);
        }
        security.admit(&caller)?;
        let mut proven = self.proven();
        if let Some(login) = caller.login().filter(|login| !proven.counted.contains_key(&login.user)) {
            proven.counted.extend(security.count_connection(&caller)?.map(|counted| (login.user, counted)));
        }

        let header_hash = hash(header);
        proven.logins.retain(|it| it.header_hash != header_hash);
        proven.logins.truncate(LOGINS_PER_CONNECTION_MAX - 1);
        proven.logins.push_front(Remembered { header_hash, identity: caller.identity.clone(), until_ms });

        security.unproven.proven(&self.closer);
        Ok(caller.identity)
    }

    fn proven(&self) -> MutexGuard<'_, Proven> {
        self.proven.lock()
    }
}

/// The login that a stream ends with.
pub struct StreamLogin {
    security: Arc<Security>,
    login: Arc<Login>,
    /// Wakes a stream that is idle.
    ending: Pin<Box<dyn Future<Output = Refusal> + Send>>,
}

impl StreamLogin {
    fn new(security: &Arc<Security>, login: &Arc<Login>) -> StreamLogin {
        let both = || (Arc::clone(security), Arc::clone(login));
        let (security, login) = both();
        let ending = Box::pin(async move { security.ended(&login).await });
        let (security, login) = both();
        StreamLogin { security, login, ending }
    }

    /// Why it has ended, if it has. Not to be called after that.
    pub fn ended(&mut self, cx: &mut Context<'_>) -> Option<Refusal> {
        match self.ending.as_mut().poll(cx) {
            Poll::Ready(refusal) => Some(refusal),
            Poll::Pending => self.security.time_left(&self.login).err(),
        }
    }
}
