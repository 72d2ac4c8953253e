//! Proves the client of a page: by the header `authorization`, or by its certificate.

use std::net::IpAddr;

use hyper::header::HeaderValue;

use super::state::HttpState;
use crate::api::access::{Caller, Listener, Needs};
use crate::refusal::Refusal;
use crate::runtime::tls::{Mode, Proof};

pub struct Client {
    pub address: IpAddr,
    pub proof: Proof,
    pub authorization: Option<HeaderValue>,
}

impl Client {
    /// # Errors
    /// The client lacks what a page needs. `LeaderNotReady`: the broker is starting, and knows no users yet.
    pub(super) async fn admit(&self, state: &HttpState, needs: Needs) -> Result<(), Refusal> {
        let security = match (state.tls.mode(), state.running()) {
            (Mode::Open, _) | (Mode::Optional, None) => return Ok(()),
            (Mode::Required, None) => return Err(Refusal::LeaderNotReady),
            (_, Some(running)) => &running.security,
        };
        let caller = Caller { needs, ..Caller::connected(self.address, Listener::Http, &self.proof) };
        let identity = match &self.authorization {
            Some(header) => security.by_header(&caller, header.as_bytes()).await?.0,
            None => security.of_certificate(&caller, &self.proof),
        };
        security.admit_call(&Caller { identity, ..caller })
    }

    /// Whether it may read why the broker is not ready, which names hosts. A probe without credentials leaves no trace.
    pub(super) async fn may_read_reasons(&self, state: &HttpState) -> bool {
        let is_probe =
            self.authorization.is_none() && matches!(self.proof, Proof::Plaintext | Proof::Encrypted);
        state.tls.mode() != Mode::Required || (!is_probe && self.admit(state, Needs::Login).await.is_ok())
    }
}
