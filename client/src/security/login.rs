//! The header `authorization`: a token from a file, or one that a broker gives for a password.

use std::sync::Arc;
use std::time::{Duration, Instant};

use caudal_proto::rpc::CLUSTER_ID_HEADER;
use caudal_proto::scram::{self, Mechanism, ScramError};
use caudal_proto::secret::Secret;
use caudal_proto::v1::access_service_client::AccessServiceClient;
use caudal_proto::v1::{AuthenticateRequest, Reason};
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use super::credentials::Login;
use super::{Security, blocking};
use crate::config::TOKEN_AGE_MAX;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind};
use crate::topic_wire::malformed;
use crate::{clock, outgoing};

/// Adds the header to requests, if there is one, and the id of the cluster for which they are meant.
#[derive(Clone, Default)]
pub(crate) struct Authorization {
    login: Option<AsciiMetadataValue>,
    cluster_id: Option<AsciiMetadataValue>,
}

impl Authorization {
    /// `None` if the text is not one word of ASCII.
    pub(super) fn bearer(token: &str) -> Option<Authorization> {
        let is_word = !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic());
        let mut value = AsciiMetadataValue::try_from(format!("Bearer {token}")).ok().filter(|_| is_word)?;
        // This keeps it out of the logs of HTTP/2.
        value.set_sensitive(true);
        Some(Authorization { login: Some(value), cluster_id: None })
    }

    pub(crate) fn for_cluster(self, cluster_id: Option<AsciiMetadataValue>) -> Authorization {
        Authorization { cluster_id, ..self }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.login.is_none()
    }
}

impl Interceptor for Authorization {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (name, value) in [("authorization", &self.login), (CLUSTER_ID_HEADER, &self.cluster_id)] {
            if let Some(value) = value {
                request.metadata_mut().insert(name, value.clone());
            }
        }
        Ok(request)
    }
}

/// What one broker gave for the password.
pub(super) struct Token {
    header: Authorization,
    renew_at: Instant,
}

/// How the next login begins. After a refusal a broker may say *try later*, so the second attempt can belong to another call.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    mechanism: Mechanism,
    /// The other mechanism was refused.
    is_second: bool,
}

impl Attempt {
    pub(super) const FIRST: Attempt = Attempt { mechanism: Mechanism::Sha256, is_second: false };
}

impl Security {
    /// The header for a request to this broker. It logs in if there is no token yet, or an old one.
    pub(crate) async fn authorization(&self, connection: &Connection) -> Result<Authorization, Error> {
        let now = clock::session_now();
        if let Some(token) =
            self.state().tokens.get(connection.address()).filter(|token| now < token.renew_at)
        {
            return Ok(token.header.clone());
        }
        self.renew(connection).await
    }

    /// Like `authorization`, without a token from before.
    ///
    /// Tasks do not wait for each other's logins: a group's heartbeats must go on while the application's runtime is blocked.
    pub(crate) async fn renew(&self, connection: &Connection) -> Result<Authorization, Error> {
        let address = connection.address();
        let now = clock::session_now();
        self.state().tokens.retain(|of, token| of != address && now < token.renew_at);
        match &self.current().await.login {
            Login::Connection => Ok(Authorization::default()),
            Login::Token(header) => Ok(header.clone()),
            Login::Password(user, password) => {
                let (header, lasts) = self.log_in(address, connection, user, password).await?;
                let token = Token { header: header.clone(), renew_at: now + TOKEN_AGE_MAX.min(lasts / 2) };
                self.state().tokens.insert(address.to_owned(), token);
                Ok(header)
            }
        }
    }

    /// Kafka's admin clients can give a user a password for one mechanism only, and a broker does not say for which.
    async fn log_in(
        &self,
        address: &str,
        connection: &Connection,
        user: &str,
        password: &Secret,
    ) -> Result<(Authorization, Duration), Error> {
        let Attempt { mut mechanism, mut is_second } = self.state().attempt;
        loop {
            match exchange(mechanism, address, connection.clone(), user, password.clone()).await {
                Err(error) if error.reason() == Some(Reason::NotAuthenticated) => {
                    mechanism =
                        if mechanism == Mechanism::Sha256 { Mechanism::Sha512 } else { Mechanism::Sha256 };
                    self.state().attempt = Attempt { mechanism, is_second: !is_second };
                    if std::mem::replace(&mut is_second, true) {
                        return Err(error.about(format_args!("cannot log in as {user:?} at {address}")));
                    }
                }
                outcome => {
                    return outcome
                        .inspect(|_| self.state().attempt = Attempt { mechanism, is_second: false });
                }
            }
        }
    }
}

/// Runs SCRAM. Returns the token, and how long it is valid.
async fn exchange(
    mechanism: Mechanism,
    address: &str,
    connection: Connection,
    user: &str,
    password: Secret,
) -> Result<(Authorization, Duration), Error> {
    let failed = |status| Error::status(address, status);
    let ended = || {
        Error::new(ErrorKind::Unreachable, format!("{address} closed the connection during authentication"))
    };
    let untrusted =
        |why: ScramError| Error::new(ErrorKind::Denied, format!("{address} is not trusted: {why}"));
    let request = |message: Vec<u8>| AuthenticateRequest {
        mechanism: mechanism.name().to_owned(),
        message: message.into(),
    };

    let (login, first) = scram::Login::begin(mechanism, user, &uuid::Uuid::new_v4().simple().to_string());
    let (queue, requests) = outgoing::queue(2, Arc::default());
    queue.put(request(first));
    let mut answers =
        AccessServiceClient::new(connection).authenticate(requests).await.map_err(failed)?.into_inner();
    let challenge = answers.message().await.map_err(failed)?.ok_or_else(ended)?;

    let (signature, proof) =
        blocking(move || Ok(login.prove(&challenge.message, &password))).await?.map_err(untrusted)?;
    queue.put(request(proof));
    drop(queue);
    let answer = answers.message().await.map_err(failed)?.ok_or_else(ended)?;
    signature.verify(&answer.message).map_err(untrusted)?;
    let header =
        Authorization::bearer(&answer.token).ok_or_else(|| malformed("the login response has no token"))?;
    Ok((header, Duration::from_millis(answer.expires_in_ms)))
}
