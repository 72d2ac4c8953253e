//! One connection to a broker: TLS, the negotiation of versions, and one request at a time.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;
use caudal_kafka::messages::api_versions;
use caudal_kafka::{Api, Output, Request, read_response};
use caudal_net::dial;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use crate::error::{Error, check};
use crate::limits::{CONNECT_TIMEOUT, PIPELINED_REQUESTS, RESPONSE_BYTES_MAX, SILENCE_MAX};
use crate::security::Security;

/// The name under which the source's quotas and logs see this client.
const CLIENT_ID: &str = "caudal-migrate";

/// The versions that this client uses. Kafka 2.1 has the first of each range, except for the last three requests.
const VERSIONS: &[(Api, i16, i16)] = &[
    (Api::Fetch, 10, 13),
    (Api::ListOffsets, 2, 7),
    (Api::Metadata, 4, 12),
    (Api::OffsetFetch, 2, 8),
    (Api::DescribeGroups, 0, 5),
    (Api::ListGroups, 0, 5),
    (Api::SaslHandshake, 1, 1),
    (Api::DescribeConfigs, 1, 4),
    (Api::ApiVersions, 0, 0),
    (Api::DescribeAcls, 1, 3),
    (Api::SaslAuthenticate, 0, 1),
    (Api::ConsumerGroupDescribe, 0, 0),
    (Api::DescribeProducers, 0, 0),
    (Api::ListTransactions, 0, 0),
];

/// The beginning of a TLS alert, with which a TLS listener rejects plaintext.
const TLS_ALERT: [u8; 2] = [0x15, 0x03];

trait Stream: AsyncRead + AsyncWrite + Send + Unpin + std::fmt::Debug {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + std::fmt::Debug> Stream for T {}

/// After an error or a cancelled request, a connection must not be used again.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) address: String,
    stream: Box<dyn Stream>,
    /// The newest version of each API that both sides support.
    versions: BTreeMap<Api, i16>,
    requests: i32,
    /// The likely cause if the broker closes the connection at the next request.
    hint: &'static str,
}

/// The host and the port of an address.
pub(crate) fn split(address: &str) -> Result<(&str, u16), Error> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| {
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        let is_host = !host.is_empty() && !host.contains(['/', ' ', ',']);
        Some((host, port.parse().ok().filter(|_| is_host)?))
    });
    parts.ok_or_else(|| Error::Address { address: address.to_owned() })
}

impl Connection {
    /// Connects, negotiates versions and authenticates.
    pub(crate) async fn open(address: &str, security: &Security) -> Result<Connection, Error> {
        let (host, port) = split(address)?;
        let failed = |error: io::Error| cannot_connect(address, &error, "");
        let found = timeout(CONNECT_TIMEOUT, dial::look_up(host, port)).await;
        let addresses = found.map_err(|late| failed(late.into()))?.map_err(failed)?;

        let handshake = |socket| Connection::handshake(socket, address, security);
        let (mut connection, chosen) =
            dial::connect_with(&addresses, CONNECT_TIMEOUT, handshake).await.map_err(failed)??;
        chosen.confirm();

        match &security.sasl {
            Some(sasl) => sasl.authenticate(&mut connection).await?,
            None => connection.hint = "; check security.protocol: the listener may require SASL or TLS",
        }
        Ok(connection)
    }

    /// The steps before authentication, which may be repeated at another address of the same name.
    async fn handshake(socket: TcpStream, address: &str, security: &Security) -> Result<Connection, Error> {
        let secured = timeout(CONNECT_TIMEOUT, secure(socket, address, security)).await;
        let stream = secured.map_err(|late| cannot_connect(address, &late.into(), ""))??;
        let hint = match security.tls {
            None => "; check that this is a Kafka listener, and whether it requires TLS",
            Some(_) => "; check that this is a Kafka listener, and whether it requires a client certificate",
        };
        let address = address.to_owned();
        let mut connection = Connection { address, stream, versions: BTreeMap::new(), requests: 0, hint };
        connection.negotiate().await?;
        Ok(connection)
    }

    async fn negotiate(&mut self) -> Result<(), Error> {
        // Every broker accepts version 0.
        let response = self.call_version(0, &api_versions::Request::default()).await?;
        check(response.error_code, "the list of API versions")?;
        for &(api, min, max) in VERSIONS {
            if let Some(theirs) = response.api_keys.iter().find(|range| range.api_key == api as i16)
                && theirs.min_version <= max
                && theirs.max_version >= min
            {
                self.versions.insert(api, theirs.max_version.min(max));
            }
        }
        self.version(Api::Fetch).map(drop)
    }

    /// The newest version that both sides support.
    pub(crate) fn version(&self, api: Api) -> Result<i16, Error> {
        let version = self.versions.get(&api).copied();
        version.ok_or_else(|| Error::Unsupported { address: self.address.clone(), api })
    }

    pub(crate) async fn call<R: Request>(&mut self, request: &R) -> Result<R::Response, Error> {
        self.call_version(self.version(R::API)?, request).await
    }

    pub(crate) async fn call_version<R: Request>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, Error> {
        let number = self.send(version, request).await?;
        self.response::<R>(version, number).await
    }

    /// Sends small requests without waiting for the responses in between.
    pub(crate) async fn call_each<R: Request>(&mut self, requests: &[R]) -> Result<Vec<R::Response>, Error> {
        let version = self.version(R::API)?;
        let mut responses = Vec::new();
        for requests in requests.chunks(PIPELINED_REQUESTS) {
            let mut numbers = Vec::new();
            for request in requests {
                numbers.push(self.send(version, request).await?);
            }
            for number in numbers {
                responses.push(self.response::<R>(version, number).await?);
            }
        }
        Ok(responses)
    }

    /// Reads the next response, which must have the correlation id `expected`.
    async fn response<R: Request>(&mut self, version: i16, expected: i32) -> Result<R::Response, Error> {
        let size = self.receive_size().await.map_err(|error| self.failed(R::API, &error))?;
        let (address, bytes) = (self.address.clone(), u32::from_be_bytes(size) as usize);
        if R::API == Api::ApiVersions && size[0] != 0 {
            let is_tls = size.starts_with(&TLS_ALERT);
            return Err(if is_tls { Error::TlsRequired { address } } else { Error::NotKafka { address } });
        }
        if bytes > RESPONSE_BYTES_MAX {
            return Err(Error::TooLarge { address, bytes, max: RESPONSE_BYTES_MAX });
        }
        let frame = self.receive(bytes).await.map_err(|error| self.failed(R::API, &error))?;
        self.hint = "";
        let cause = match read_response(version, frame) {
            Ok((number, response)) if number == expected => return Ok(response),
            _ if R::API == Api::ApiVersions => return Err(Error::NotKafka { address }),
            Ok((number, _)) => format!("its correlation id is {number}, not {expected}"),
            Err(error) => error.to_string(),
        };
        Err(Error::Malformed { address, cause })
    }

    /// Sends a request, and returns its correlation id.
    async fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<i32, Error> {
        self.requests = self.requests.wrapping_add(1);
        let mut output = Output::default();
        output.request(version, self.requests, CLIENT_ID, request);
        let frame = output.take().concat();

        let write = async {
            self.stream.write_all(&frame).await?;
            self.stream.flush().await
        };
        let written = timeout(SILENCE_MAX, write).await.unwrap_or_else(|late| Err(late.into()));
        written.map(|()| self.requests).map_err(|error| self.failed(R::API, &error))
    }

    /// Reads the length field of a response.
    async fn receive_size(&mut self) -> io::Result<[u8; 4]> {
        let mut size = [0; 4];
        timeout(SILENCE_MAX, self.stream.read_exact(&mut size)).await??;
        Ok(size)
    }

    async fn receive(&mut self, bytes: usize) -> io::Result<Bytes> {
        let mut frame = Vec::with_capacity(bytes);
        let mut rest = (&mut self.stream).take(bytes as u64);
        while frame.len() < bytes {
            if timeout(SILENCE_MAX, rest.read_buf(&mut frame)).await?? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(frame.into())
    }

    fn failed(&self, api: Api, error: &io::Error) -> Error {
        let address = self.address.clone();
        // With TLS 1.3, a rejected client certificate is reported after the handshake.
        if api == Api::ApiVersions && is_tls(error) {
            return Error::Tls { address, cause: caudal_net::tls::explain(error) };
        }
        Error::Disconnected { address, api, cause: describe(error), hint: self.hint }
    }
}

async fn secure(socket: TcpStream, address: &str, security: &Security) -> Result<Box<dyn Stream>, Error> {
    let (host, _) = split(address)?;
    let Some(config) = &security.tls else { return Ok(Box::new(socket)) };
    let name =
        ServerName::try_from(host.to_owned()).map_err(|_| Error::Address { address: address.to_owned() })?;
    match TlsConnector::from(config.clone()).connect(name, socket).await {
        Ok(stream) => Ok(Box::new(stream)),
        Err(error) if is_tls(&error) => {
            Err(Error::Tls { address: address.to_owned(), cause: caudal_net::tls::explain(&error) })
        }
        Err(error) => Err(cannot_connect(
            address,
            &error,
            "; check that the listener uses TLS, as security.protocol says",
        )),
    }
}

fn cannot_connect(address: &str, error: &io::Error, hint: &'static str) -> Error {
    let cause = match error.kind() {
        io::ErrorKind::TimedOut => format!("no response within {} s", CONNECT_TIMEOUT.as_secs()),
        _ => describe(error),
    };
    Error::Connect { address: address.to_owned(), cause, hint }
}

fn is_tls(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<rustls::Error>())
}

fn describe(error: &io::Error) -> String {
    use io::ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, TimedOut, UnexpectedEof};
    match error.kind() {
        UnexpectedEof | ConnectionReset | BrokenPipe => "the broker closed the connection".to_owned(),
        ConnectionRefused | TimedOut => error.kind().to_string(),
        _ => error.to_string(),
    }
}
