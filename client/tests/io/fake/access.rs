//! TLS in front of the cluster, and its logins: one password, and tokens that only their own broker accepts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use caudal_net::authority::Authority;
use caudal_net::tls;
use caudal_proto::scram::{ClientFirst, ITERATIONS, Keys, Mechanism};
use caudal_proto::secret::Secret;
use caudal_proto::v1 as wire;
use rustls::sign::SingleCertAndKey;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Interceptor;
use tonic::{Code, Request, Response, Status, Streaming};
use wire::access_service_server::AccessService;

use super::{Broker, Cluster, status};

/// Nothing is checked before [`Cluster::secure`].
#[derive(Default)]
pub(crate) struct Access {
    tls: Option<TlsAcceptor>,
    connections: JoinSet<std::io::Result<(u64, u64)>>,
    pub(crate) password: &'static str,
    pub(crate) only_sha512: bool,
    /// The brokers accept the proof, and cannot sign the answer.
    pub(crate) lacks_server_key: bool,
    /// After each wrong proof, one login is told to try later.
    throttles: bool,
    /// Each with the node that accepts it.
    pub(crate) tokens: BTreeSet<(i32, String)>,
    pub(crate) token_ms: u64,
    /// A node that answers NOT_ALLOWED to every call.
    pub(crate) denying: Option<i32>,
    /// How many SCRAM exchanges began.
    pub(crate) logins: usize,
    /// How many requests came without a valid token.
    pub(crate) refused: usize,
}

impl Cluster {
    /// Gives the brokers new addresses with TLS, and the password "first". Returns the cluster key.
    pub(crate) async fn secure(&self) -> Authority {
        let inner = std::mem::take(&mut self.lock().addresses);
        for inner in inner {
            let (cluster, listener) = (self.clone(), TcpListener::bind("127.0.0.1:0").await.unwrap());
            self.lock().addresses.push(listener.local_addr().unwrap().to_string());
            tokio::spawn(async move {
                while let Ok((socket, _)) = listener.accept().await {
                    let (access, inner) = (&mut cluster.lock().access, inner.clone());
                    let handshake = access.tls.as_ref().unwrap().accept(socket);
                    access.connections.spawn(async {
                        tokio::io::copy_bidirectional(
                            &mut handshake.await?,
                            &mut TcpStream::connect(inner).await?,
                        )
                        .await
                    });
                }
            });
        }
        self.lock().access = Access { password: "first", token_ms: 3_600_000, ..Access::default() };
        self.new_key()
    }

    /// New connections get a certificate from a new cluster key.
    pub(crate) fn new_key(&self) -> Authority {
        let key = Authority::generate().unwrap();
        let now = Duration::from_secs(rustls::pki_types::UnixTime::now().as_secs());
        let certificate = key.issue_listener(&["127.0.0.1".to_owned()], now).unwrap().certified().unwrap();
        let config = tls::server_builder()
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(certificate)));
        self.lock().access.tls = Some(Arc::new(config).into());
        key
    }

    /// Ends all connections and all tokens.
    pub(crate) async fn restart(&self) {
        self.lock().access.tokens.clear();
        let mut connections = std::mem::take(&mut self.lock().access.connections);
        connections.shutdown().await;
    }
}

pub(super) fn not_authenticated(why: impl ToString) -> Status {
    status(Code::Unauthenticated, wire::Reason::NotAuthenticated, &why.to_string())
}

impl Interceptor for Broker {
    fn call(&mut self, request: Request<()>) -> Result<Request<()>, Status> {
        let access = &mut self.cluster.lock().access;
        let token = request
            .metadata()
            .get("authorization")
            .and_then(|header| header.to_str().ok()?.strip_prefix("Bearer "));
        if access.tls.is_some() && !access.tokens.contains(&(self.node, token.unwrap_or_default().to_owned()))
        {
            access.refused += 1;
            return Err(not_authenticated("the token is not valid"));
        }
        if access.denying == Some(self.node) {
            return Err(status(Code::PermissionDenied, wire::Reason::NotAllowed, "denied by script"));
        }
        Ok(request)
    }
}

type Answer = Result<wire::AuthenticateResponse, Status>;

impl Broker {
    /// Sends the challenge, and returns the last answer.
    async fn log_in(
        self,
        mut requests: Streaming<wire::AuthenticateRequest>,
        answers: &mpsc::Sender<Answer>,
    ) -> Answer {
        let first = requests.message().await?.unwrap_or_default();
        let mechanism =
            Mechanism::named(&first.mechanism).ok_or_else(|| not_authenticated("no mechanism"))?;
        let (challenge, message) =
            ClientFirst::parse(&first.message).unwrap().challenge(mechanism, b"salt", ITERATIONS, "nonce");
        drop(
            answers
                .send(Ok(wire::AuthenticateResponse { message: message.into(), ..Default::default() }))
                .await,
        );
        let proof = requests.message().await?.unwrap_or_default().message;
        let access = &mut self.cluster.lock().access;
        if std::mem::take(&mut access.throttles) {
            return Err(status(Code::ResourceExhausted, wire::Reason::Throttled, "try later"));
        }
        let password =
            if access.only_sha512 && mechanism == Mechanism::Sha256 { "none" } else { access.password };
        let mut keys = Keys::derive(mechanism, &Secret::new(password), b"salt", ITERATIONS);
        keys.server[0] ^= u8::from(access.lacks_server_key);
        let message = challenge
            .verify(&proof, &keys)
            .inspect_err(|_| access.throttles = true)
            .map_err(not_authenticated)?
            .into();
        let token = uuid::Uuid::new_v4().to_string();
        access.tokens.insert((self.node, token.clone()));
        Ok(wire::AuthenticateResponse { message, token, expires_in_ms: access.token_ms })
    }
}

/// The other calls are tested with a real broker, through the command line.
#[tonic::async_trait]
impl AccessService for Broker {
    type AuthenticateStream = ReceiverStream<Answer>;

    async fn authenticate(
        &self,
        request: Request<Streaming<wire::AuthenticateRequest>>,
    ) -> Result<Response<Self::AuthenticateStream>, Status> {
        self.cluster.lock().access.logins += 1;
        let (broker, (answers, stream)) = (self.clone(), mpsc::channel(2));
        tokio::spawn(async move { answers.send(broker.log_in(request.into_inner(), &answers).await).await });
        Ok(Response::new(stream.into()))
    }
}
