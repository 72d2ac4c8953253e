//! The keys of a broker, and the clients that it would refuse.

use std::time::Duration;

use caudal_proto::{methods, v1 as wire};

use super::{Admin, Rule};
use crate::error::Error;

/// How one broker is secured.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerSecurity {
    /// The broker's number.
    pub node_id: i32,
    /// The hashes of the lines of its cluster key; the first signs. Empty without a key.
    pub authorities: Vec<String>,
    /// It requires TLS, authentication and authorization.
    pub required: bool,
    /// Its connections with other brokers that have no TLS.
    pub plaintext_peers: u32,
    /// Those of the last ten minutes, the most recent first.
    pub tolerated: Vec<ToleratedClient>,
    /// This client's user; `(operator)` for the holder of the cluster key.
    pub caller: Option<String>,
    /// The addresses of the cluster's Kafka listeners.
    pub kafka_addresses: Vec<String>,
}

/// A client that was served only because `security.require` is false.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ToleratedClient {
    /// Where it connected from.
    pub address: String,
    /// `grpc`, `kafka` or `http`.
    pub listener: String,
    /// It did not use TLS.
    pub plaintext: bool,
    /// `None` if it did not log in.
    pub user: Option<String>,
    /// An ACL that its user lacks.
    pub missing: Option<Rule>,
    /// The time since it was last seen.
    pub seen_ago: Duration,
}

/// The Kafka listeners of one broker that accept a login without TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SaslPlaintext {
    /// Their addresses as `HOST:PORT`; empty if there are none.
    pub addresses: Vec<String>,
    /// The mechanisms that they offer without TLS in addition to SCRAM. These expose a password or token.
    pub mechanisms: Vec<String>,
}

impl Admin {
    /// Asks the broker at `address`, or else any broker, where it accepts `SASL_PLAINTEXT`.
    ///
    /// # Errors
    /// As [`Admin::describe_security`].
    pub async fn describe_sasl_plaintext(&self, address: Option<&str>) -> Result<SaslPlaintext, Error> {
        let response =
            self.call_broker(address, methods::DESCRIBE_SECURITY, wire::DescribeSecurityRequest {}).await?;
        Ok(SaslPlaintext {
            addresses: response.sasl_plaintext_addresses,
            mechanisms: response.sasl_plaintext_mechanisms,
        })
    }

    /// Asks the broker at `address`, or else any broker, how it is secured.
    ///
    /// # Errors
    /// `Denied`, or the call failed.
    pub async fn describe_security(&self, address: Option<&str>) -> Result<BrokerSecurity, Error> {
        let answer =
            self.call_broker(address, methods::DESCRIBE_SECURITY, wire::DescribeSecurityRequest {}).await?;
        Ok(BrokerSecurity {
            node_id: answer.node_id,
            authorities: answer.authorities,
            required: answer.required,
            plaintext_peers: answer.plaintext_peers,
            tolerated: answer.tolerated.into_iter().map(tolerated).collect::<Result<_, _>>()?,
            caller: Some(answer.caller).filter(|caller| !caller.is_empty()),
            kafka_addresses: answer.kafka_addresses,
        })
    }

    /// The certificate of the cluster key in DER, for clients that cannot trust a hash. `None` unless this client verifies
    /// brokers by a hash or by the key.
    pub fn authority_certificate(&self) -> Option<Vec<u8>> {
        self.client().security()?.authority()
    }
}

fn tolerated(client: wire::ToleratedClient) -> Result<ToleratedClient, Error> {
    Ok(ToleratedClient {
        address: client.address,
        listener: client.listener,
        plaintext: client.plaintext,
        user: Some(client.user).filter(|user| !user.is_empty()),
        missing: client.missing.map(Rule::from_wire).transpose()?,
        seen_ago: Duration::from_millis(client.seen_ms_ago),
    })
}
