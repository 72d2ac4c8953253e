//! Authenticates the clients of the HTTP listener: by the header `authorization`, a certificate, or the console's login form.

use std::net::IpAddr;
use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_runtime::lifecycle::Phase;
use caudal_broker_runtime::tls::{Mode, Proof, Stream};
use caudal_proto::secret::Secret;
use tonic::codegen::http::HeaderValue;

use super::monitor::{Monitor, Probe};
use super::page::{self, Detail};
use crate::RequestContext;
use crate::access::Needs;
use crate::access::caller::{Caller, Identity};

/// What a client has presented.
#[derive(Clone)]
pub struct Credentials {
    address: IpAddr,
    proof: Proof,
    authorization: Option<HeaderValue>,
}

/// The metrics, for a client that may read them.
pub struct Metrics<'a>(&'a Arc<Monitor>);

impl Metrics<'_> {
    /// The page in Prometheus's text format. Values that do not arrive in time are left out.
    pub async fn page(self, detail: Detail) -> String {
        page::make(self.0, detail).await
    }
}

impl Monitor {
    /// # Errors
    /// The client may not describe the cluster. `LeaderNotReady`: the broker is starting, and knows no users yet.
    pub async fn metrics(self: &Arc<Self>, client: &Credentials) -> Result<Metrics<'_>, Refusal> {
        client.admit(self, Needs::Cluster(Operation::Describe)).await.map(|()| Metrics(self))
    }

    /// Why the broker should get no requests, as far as this client may know; `None` if it is ready.
    pub async fn not_ready(&self, probe: Probe, client: &Credentials) -> Option<String> {
        let why = self.probe(probe).err()?;
        Some(match client.may_read_reasons(self).await {
            true => why,
            false => "not ready: authenticate to see the reason, or check the broker's log".to_owned(),
        })
    }

    /// A handle without a caller, while the broker accepts clients. Before that, it has not checked whether its cluster requires
    /// a key.
    pub fn serving(&self) -> Option<&RequestContext> {
        self.running().filter(|_| self.life.phase() == Phase::Serving).map(|running| &running.context)
    }
}

impl RequestContext {
    /// `None` if the caller is anonymous.
    pub fn caller_name(&self) -> Option<String> {
        (!self.caller.is_anonymous()).then(|| self.security.name(&self.caller.identity))
    }

    /// Whether a user or an ACL has ever been created, which only a broker with a cluster key does.
    pub fn cluster_has_users(&self) -> bool {
        self.views.catalog().access().was_used()
    }
}

impl Credentials {
    pub fn plaintext(address: IpAddr) -> Credentials {
        Credentials { address, proof: Proof::Plaintext, authorization: None }
    }

    /// With the certificate of the connection, if it has one.
    pub fn of(address: IpAddr, connection: &Stream) -> Credentials {
        Credentials { proof: connection.proof(), ..Credentials::plaintext(address) }
    }

    /// With the header `authorization` of a request.
    pub fn with_header(&self, authorization: Option<HeaderValue>) -> Credentials {
        Credentials { authorization, ..self.clone() }
    }

    pub fn is_encrypted(&self) -> bool {
        self.proof != Proof::Plaintext
    }

    /// The handle for the user of the header or the certificate. Without them, or without a cluster key, its caller is anonymous.
    ///
    /// # Errors
    /// The credentials are invalid, or have been revoked.
    pub async fn bind(&self, base: &RequestContext) -> Result<RequestContext, Refusal> {
        self.bound(base, self.identity(base).await?)
    }

    /// The handle for the user with this password.
    ///
    /// # Errors
    /// The password is wrong, or the connection cannot carry a login.
    pub async fn log_in(
        &self,
        base: &RequestContext,
        name: &str,
        password: Secret,
    ) -> Result<RequestContext, Refusal> {
        base.security.check_can_log_in(&self.anonymous())?;
        self.bound(base, base.security.by_password(&self.anonymous(), name, password).await?)
    }

    /// The handle for the user of an earlier [`Credentials::log_in`], from this client's address.
    ///
    /// # Errors
    /// The user has been deleted, or the password has changed.
    pub fn resume(&self, session: &RequestContext) -> Result<RequestContext, Refusal> {
        self.bound(session, session.caller.identity.clone())
    }

    fn anonymous(&self) -> Caller {
        Caller { needs: Needs::Login, ..Caller::connected(self.address, "http", &self.proof) }
    }

    async fn identity(&self, base: &RequestContext) -> Result<Identity, Refusal> {
        let (security, caller) = (&base.security, self.anonymous());
        match self.authorization.as_ref().filter(|_| security.mode != Mode::Open) {
            Some(header) => Ok(security.by_header(&caller, header.as_bytes()).await?.0),
            None => Ok(security.of_certificate(&caller, &self.proof)),
        }
    }

    fn bound(&self, base: &RequestContext, identity: Identity) -> Result<RequestContext, Refusal> {
        let caller = Caller { identity, ..self.anonymous() };
        if !caller.is_anonymous() {
            base.security.admit(&caller)?;
        }
        Ok(RequestContext { caller, ..base.clone() })
    }

    /// # Errors
    /// The client lacks what a page needs. `LeaderNotReady`: the broker is starting, and knows no users yet.
    async fn admit(&self, state: &Monitor, needs: Needs) -> Result<(), Refusal> {
        let context = match (state.tls.mode(), state.running()) {
            (Mode::Open, _) | (Mode::Optional, None) => return Ok(()),
            (Mode::Required, None) => return Err(Refusal::LeaderNotReady),
            (_, Some(running)) => &running.context,
        };
        let identity = self.identity(context).await?;
        context.security.admit_call(&Caller { identity, needs, ..self.anonymous() })
    }

    /// Whether it may read why the broker is not ready, which names hosts. A probe without credentials leaves no trace.
    async fn may_read_reasons(&self, state: &Monitor) -> bool {
        let is_probe =
            self.authorization.is_none() && matches!(self.proof, Proof::Plaintext | Proof::Encrypted);
        state.tls.mode() != Mode::Required || (!is_probe && self.admit(state, Needs::Login).await.is_ok())
    }
}
