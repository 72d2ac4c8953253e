//! Proves the client of a page: by the header `authorization`, or by its certificate.

use std::net::IpAddr;
use std::sync::Arc;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_base::rights::Operation;
use caudal_broker_runtime::tls::{Mode, Proof, Stream};
use tonic::codegen::http::HeaderValue;

use super::monitor::Monitor;
use super::page::{self, Detail};
use crate::access::Needs;
use crate::access::caller::Caller;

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
    pub async fn not_ready(&self, client: &Credentials) -> Option<String> {
        let why = self.readiness().err()?;
        Some(match client.may_read_reasons(self).await {
            true => why,
            false => "not ready: authenticate to see the reason, or check the broker's log".to_owned(),
        })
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

    /// # Errors
    /// The client lacks what a page needs. `LeaderNotReady`: the broker is starting, and knows no users yet.
    async fn admit(&self, state: &Monitor, needs: Needs) -> Result<(), Refusal> {
        let security = match (state.tls.mode(), state.running()) {
            (Mode::Open, _) | (Mode::Optional, None) => return Ok(()),
            (Mode::Required, None) => return Err(Refusal::LeaderNotReady),
            (_, Some(running)) => &running.context.security,
        };
        let caller = Caller { needs, ..Caller::connected(self.address, "http", &self.proof) };
        let identity = match &self.authorization {
            Some(header) => security.by_header(&caller, header.as_bytes()).await?.0,
            None => security.of_certificate(&caller, &self.proof),
        };
        security.admit_call(&Caller { identity, ..caller })
    }

    /// Whether it may read why the broker is not ready, which names hosts. A probe without credentials leaves no trace.
    async fn may_read_reasons(&self, state: &Monitor) -> bool {
        let is_probe =
            self.authorization.is_none() && matches!(self.proof, Proof::Plaintext | Proof::Encrypted);
        state.tls.mode() != Mode::Required || (!is_probe && self.admit(state, Needs::Login).await.is_ok())
    }
}
