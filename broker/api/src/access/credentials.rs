//! Authenticates the clients of the HTTP listener: by the header `authorization`, a certificate, or the console's login form.

use std::net::IpAddr;

use caudal_broker_base::refusal::Refusal;
use caudal_broker_runtime::net::tls::{Mode, Proof, Stream};
use caudal_proto::secret::Secret;
use tonic::codegen::http::HeaderValue;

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
    /// The credentials are invalid, or the client lacks the permission.
    pub async fn admit(&self, base: &RequestContext, needs: Needs) -> Result<(), Refusal> {
        let identity = self.identity(base).await?;
        base.security.admit_call(&Caller { identity, needs, ..self.anonymous() })
    }

    /// Whether the client has presented neither a header nor a certificate.
    pub fn is_empty(&self) -> bool {
        self.authorization.is_none() && matches!(self.proof, Proof::Plaintext | Proof::Encrypted)
    }
}
