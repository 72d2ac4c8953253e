//! Finds the caller of a request. It belongs to the request and not to the connection, which a proxy may share among clients.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use caudal_proto::secret::is_same;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::request::Parts;

use crate::api::access::{Caller, CountedConnection, Identity, Listener, Login, Needs, Security, table};
use crate::api::forward::CALLER;
use crate::api::locate;
use crate::refusal::Refusal;
use crate::rights::{Operation, UserId};
use crate::runtime::clock::Clock;
use crate::runtime::connections::Closer;
use crate::runtime::tls::{Mode, Proof};

/// What the requests of one connection have proven.
pub struct Logins {
    anonymous: Caller,
    pub(super) proof: Proof,
    closer: Arc<Closer>,
    proven: Mutex<Proven>,
}

#[derive(Default)]
struct Proven {
    /// The last header `authorization`, what it proved, and until when: a password is derived once, not for each request.
    last: Option<(Vec<u8>, Identity, u64)>,
    counted: BTreeMap<UserId, CountedConnection>,
}

impl Logins {
    pub fn new(address: std::net::IpAddr, proof: Proof, closer: Arc<Closer>) -> Logins {
        Logins {
            anonymous: Caller::connected(address, Listener::Grpc, &proof),
            proof,
            closer,
            proven: Mutex::default(),
        }
    }

    /// The caller of a request that may go on to its service.
    ///
    /// # Errors
    /// It lacks TLS, a login, or its right on the cluster.
    pub async fn admit(&self, security: &Security, clock: Clock, head: &Parts) -> Result<Caller, Refusal> {
        // A method that is not in the table is for those who could give themselves any right.
        let needs = table::of_grpc(head.uri.path()).unwrap_or(Needs::Cluster(Operation::Alter));
        let mut caller = Caller { needs, ..self.anonymous.clone() };
        if security.mode == Mode::Open || needs == Needs::Nothing {
            return Ok(caller);
        }
        match head.headers.get(CALLER).filter(|_| self.proof == Proof::Broker) {
            Some(named) => {
                let named = named.to_str().ok().and_then(|named| security.forwarded(named));
                caller =
                    Caller { needs, ..named.ok_or_else(|| locate::invalid(CALLER, "it names no caller"))? };
            }
            None => {
                let header = head.headers.get(AUTHORIZATION).map_or(&[][..], |value| value.as_bytes());
                caller.identity = match self.remembered(security, header, clock.now().mono_ms) {
                    Some(identity) => identity,
                    // Boxed, or every request would carry the memory of a login.
                    None => Box::pin(self.log_in(security, header)).await?,
                };
            }
        }
        security.admit_call(&caller).map(|()| caller)
    }

    fn remembered(&self, security: &Security, header: &[u8], now_ms: u64) -> Option<Identity> {
        let proven = self.proven();
        let (known, identity, until_ms) = proven.last.as_ref()?;
        let has_ended = matches!(identity, Identity::User(login) if security.time_left(login).is_err());
        (is_same(known, header) && now_ms < *until_ms && !has_ended).then(|| identity.clone())
    }

    async fn log_in(&self, security: &Security, header: &[u8]) -> Result<Identity, Refusal> {
        let (identity, until_ms) = match header {
            [] => (security.of_certificate(&self.anonymous, &self.proof), u64::MAX),
            header => security.by_header(&self.anonymous, header).await?,
        };
        let caller = Caller { identity, needs: Needs::Login, ..self.anonymous.clone() };
        if caller.is_anonymous() {
            return Ok(caller.identity);
        }
        security.admit(&caller)?;
        let mut proven = self.proven();
        if let Some(login) = caller.login().filter(|login| !proven.counted.contains_key(&login.user)) {
            proven.counted.extend(security.count_connection(&caller)?.map(|counted| (login.user, counted)));
        }
        proven.last = Some((header.to_vec(), caller.identity.clone(), until_ms));
        security.unproven.proven(&self.closer);
        Ok(caller.identity)
    }

    fn proven(&self) -> MutexGuard<'_, Proven> {
        self.proven.lock().unwrap_or_else(PoisonError::into_inner)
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
    pub fn new(security: &Arc<Security>, login: &Arc<Login>) -> StreamLogin {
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
