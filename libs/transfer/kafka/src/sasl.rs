//! Authentication with SASL PLAIN and SCRAM.

use bytes::Bytes;
use caudal_kafka::ErrorCode;
use caudal_kafka::messages::{sasl_authenticate, sasl_handshake};
use caudal_proto::scram::{Login, Mechanism};
use caudal_proto::secret::Secret;
use uuid::Uuid;

use crate::connection::Connection;
use crate::error::{Error, check};

/// A user with a password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Sasl {
    /// `None` for PLAIN.
    pub(crate) scram: Option<Mechanism>,
    pub(crate) user: String,
    pub(crate) password: Secret,
}

impl Sasl {
    pub(crate) async fn authenticate(&self, connection: &mut Connection) -> Result<(), Error> {
        self.handshake(connection).await?;
        let Some(mechanism) = self.scram else {
            let message = format!("\0{}\0{}", self.user, self.password.expose());
            return self.step(connection, message.into_bytes()).await.map(drop);
        };
        let (login, first) = Login::begin(mechanism, &self.user, &Uuid::new_v4().simple().to_string());
        let challenge = self.step(connection, first).await?;
        let (signature, proof) =
            login.prove(&challenge, &self.password).map_err(|error| self.failed(connection, error))?;
        let last = self.step(connection, proof).await?;
        signature.verify(&last).map_err(|error| self.failed(connection, error))
    }

    async fn handshake(&self, connection: &mut Connection) -> Result<(), Error> {
        let name = self.scram.map_or("PLAIN", Mechanism::name);
        let response = connection.call(&sasl_handshake::Request { mechanism: name.into() }).await?;
        let offered: Vec<&str> = response.mechanisms.iter().map(|name| &**name).collect();
        let cause = match response.error_code {
            ErrorCode::UNSUPPORTED_SASL_MECHANISM if !offered.is_empty() => {
                format!("sasl.mechanism is {name}, but the listener offers {}", offered.join(", "))
            }
            ErrorCode::UNSUPPORTED_SASL_MECHANISM | ErrorCode::ILLEGAL_SASL_STATE => {
                "the listener offers no SASL on this connection: check security.protocol".to_owned()
            }
            code => return check(code, "the SASL handshake"),
        };
        Err(self.failed(connection, cause))
    }

    async fn step(&self, connection: &mut Connection, message: Vec<u8>) -> Result<Bytes, Error> {
        let response = connection.call(&sasl_authenticate::Request { auth_bytes: message.into() }).await?;
        if response.error_code == ErrorCode::SASL_AUTHENTICATION_FAILED {
            let cause = response.error_message.as_deref().unwrap_or("wrong user name or password");
            return Err(self.failed(connection, cause));
        }
        check(response.error_code, "the authentication")?;
        Ok(response.auth_bytes)
    }

    fn failed(&self, connection: &Connection, cause: impl std::fmt::Display) -> Error {
        let (address, user) = (connection.address.clone(), self.user.clone());
        Error::Authentication { address, user, cause: cause.to_string() }
    }
}
