//! `SaslHandshake` and `SaslAuthenticate`: logins by SCRAM, PLAIN and OAUTHBEARER. From the handshake to the end of the login
//! nothing else is read from the connection.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::Authenticated;
use caudal_broker_api::errors::{AccessRefusal, Refusal};
use caudal_broker_api::listener::Connection;
use caudal_kafka::messages::{sasl_authenticate, sasl_handshake};
use caudal_kafka::{Api, ErrorCode, Output, RequestHeader};
use caudal_proto::scram::Mechanism;
use caudal_proto::secret::Secret;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::Kafka;
use super::connection::Closed;
use crate::limits::{LOGIN_MESSAGE_BYTES_MAX, LOGIN_MS};

const PLAIN: &str = "PLAIN";
const OAUTHBEARER: &str = "OAUTHBEARER";

/// The messages of one login.
struct Exchange<'a> {
    io: &'a mut Connection,
    received: &'a mut BytesMut,
    /// After a handshake of version 0 the messages have a length and no header.
    is_bare: bool,
    /// Of the request that is not answered yet.
    header: Option<RequestHeader>,
}

/// Answers a handshake, and carries out the login that follows it.
///
/// # Errors
/// The login fails. The client has been told why, unless it should try again.
pub(super) async fn log_in(
    context: &RequestContext,
    (io, received): (&mut Connection, &mut BytesMut),
    header: &RequestHeader,
    body: Bytes,
) -> Result<Authenticated, Closed> {
    let sasl_handshake::Request { mechanism } = header.body(body)?;
    let mut exchange = Exchange { io, received, is_bare: header.version == 0, header: None };
    exchange.shake_hands(context, header, &mechanism).await?;
    let proven = timeout(Duration::from_millis(LOGIN_MS), exchange.prove(context, &mechanism)).await;
    match proven.map_err(|_| Refusal::TimedOut)? {
        Ok((identity, last)) => {
            // Before this time is over the client logs in again on the same connection (KIP-368).
            let left = context.time_left(&identity)?;
            let session_lifetime_ms =
                left.map_or(0, |left| i64::try_from(left.as_millis()).unwrap_or(i64::MAX));
            exchange
                .answer(sasl_authenticate::Response {
                    auth_bytes: last.into(),
                    session_lifetime_ms,
                    ..Default::default()
                })
                .await?;
            Ok(identity)
        }
        // Clients give up at this code, and try again when the connection just ends.
        Err(Closed::Refused(refusal @ Refusal::Access(_))) if exchange.header.is_some() => {
            exchange.answer(failure(ErrorCode::SASL_AUTHENTICATION_FAILED, refusal.to_string())).await?;
            Err(refusal.into())
        }
        Err(other) => Err(other),
    }
}

/// Answers a `SaslAuthenticate` that is no part of a login.
pub(super) async fn out_of_order(
    _: &Kafka,
    _: &RequestHeader,
    _: sasl_authenticate::Request,
) -> sasl_authenticate::Response {
    failure(ErrorCode::ILLEGAL_SASL_STATE, "authentication must start with SaslHandshake".to_owned())
}

fn failure(error_code: ErrorCode, why: String) -> sasl_authenticate::Response {
    sasl_authenticate::Response { error_code, error_message: Some(why.into()), ..Default::default() }
}

fn refused(why: &'static str) -> Closed {
    Closed::Refused(AccessRefusal::NotAuthenticated { why }.into())
}

impl Exchange<'_> {
    /// A client does not send its password or token if the mechanism is not offered.
    async fn shake_hands(
        &mut self,
        context: &RequestContext,
        header: &RequestHeader,
        mechanism: &str,
    ) -> Result<(), Closed> {
        let possible = context.check_can_log_in();
        let others = [PLAIN].into_iter().chain(context.accepts_oidc().then_some(OAUTHBEARER));
        let others = others.filter(|name| context.may_send_secret(name));
        let all = Mechanism::ALL.map(Mechanism::name).into_iter().chain(others);
        let offered: Vec<&str> = all.filter(|_| possible.is_ok()).collect();
        let is_offered = offered.contains(&mechanism);
        let error_code = if is_offered { ErrorCode::NONE } else { ErrorCode::UNSUPPORTED_SASL_MECHANISM };
        let mechanisms = offered.into_iter().map(Into::into).collect();
        self.respond(header, &sasl_handshake::Response { error_code, mechanisms }).await?;
        possible?;
        match mechanism {
            _ if is_offered => Ok(()),
            PLAIN | OAUTHBEARER if !context.may_send_secret(mechanism) => Err(refused(
                "without TLS, the client's sasl.mechanism must be SCRAM or one of kafka.sasl_plaintext_mechanisms",
            )),
            _ => Err(refused("the client's sasl.mechanism is not supported")),
        }
    }

    /// The user, and the broker's last message.
    async fn prove(
        &mut self,
        context: &RequestContext,
        mechanism: &str,
    ) -> Result<(Authenticated, Vec<u8>), Closed> {
        let first = self.next().await?;
        if let Some(mechanism) = Mechanism::named(mechanism) {
            let (scram, challenge) = context.begin_scram(mechanism, &first)?;
            self.answer(sasl_authenticate::Response { auth_bytes: challenge.into(), ..Default::default() })
                .await?;
            return Ok(context.verify_scram(scram, &self.next().await?).await?);
        }
        let identity = if mechanism == PLAIN {
            let (name, password) = plain(&first)
                .ok_or_else(|| refused("the PLAIN message is malformed, or names two different users"))?;
            context.verify_password(name, Secret::new(password)).await?
        } else {
            let token = bearer(&first).ok_or_else(|| refused("the OAUTHBEARER message has no token"))?;
            context.verify_oidc_token(token).await?
        };
        Ok((identity, Vec::new()))
    }

    async fn next(&mut self) -> Result<Bytes, Closed> {
        let frame = loop {
            match self.received.first_chunk().map(|length| u32::from_be_bytes(*length) as usize) {
                Some(bytes) if bytes > LOGIN_MESSAGE_BYTES_MAX => {
                    return Err(Closed::TooLargeForLogin { bytes });
                }
                Some(bytes) if 4 + bytes <= self.received.len() => {
                    break self.received.split_to(4 + bytes).freeze().slice(4..);
                }
                _ => self.received.reserve(1024),
            }
            if self.io.read_buf(self.received).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        };
        if self.is_bare {
            return Ok(frame);
        }
        let (header, body) = RequestHeader::read(frame)?;
        if header.api != Api::SaslAuthenticate {
            return Err(refused("another request arrived during authentication"));
        }
        Ok(self.header.insert(header).body::<sasl_authenticate::Request>(body)?.auth_bytes)
    }

    async fn answer(&mut self, response: sasl_authenticate::Response) -> io::Result<()> {
        match self.header.take() {
            Some(header) => self.respond(&header, &response).await,
            None => {
                self.send(
                    &[&(response.auth_bytes.len() as u32).to_be_bytes(), &response.auth_bytes[..]].concat(),
                )
                .await
            }
        }
    }

    async fn respond(
        &mut self,
        header: &RequestHeader,
        response: &impl caudal_kafka::Response,
    ) -> io::Result<()> {
        let mut output = Output::default();
        output.response(header.version, header.correlation_id, response);
        self.send(&output.take().concat()).await
    }

    async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.io.write_all(bytes).await?;
        self.io.flush().await
    }
}

/// Name and password (RFC 4616). Nobody may act as another user.
fn plain(message: &[u8]) -> Option<(&str, &str)> {
    let (acts_as, rest) = str::from_utf8(message).ok()?.split_once('\0')?;
    rest.split_once('\0').filter(|(name, _)| acts_as.is_empty() || acts_as == *name)
}

/// The token (RFC 7628).
fn bearer(message: &[u8]) -> Option<&str> {
    let mut pairs = str::from_utf8(message).ok()?.split('\x01').skip(1);
    let (scheme, token) = pairs.find_map(|pair| pair.strip_prefix("auth="))?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_text_is_read_back_and_nobody_acts_as_another(name in "\\PC{1,9}", secret in "[!-~]{1,30}") {
            for (acts_as, is_taken) in [("", true), (&*name, true), (&*format!("{name}2"), false)] {
                let message = format!("{acts_as}\0{name}\0{secret}");
                prop_assert_eq!(plain(message.as_bytes()), is_taken.then_some((&*name, &*secret)));
                prop_assert_eq!(bearer(message.as_bytes()), None);
            }
            let message = format!("n,,\x01host={name}\x01auth=Bearer {secret}\x01\x01");
            prop_assert_eq!((bearer(message.as_bytes()), plain(message.as_bytes())), (Some(&*secret), None));
        }
    }
}
