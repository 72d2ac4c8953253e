//! Opens TLS connections. No request is sent before the broker is verified.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use caudal_net::dial::{self, Watched};
use caudal_net::tls::{self, OtherAuthority};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertificateError};
use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::transport::Uri;

use super::Security;
use crate::config::{CERTIFICATE_PATIENCE, invalid};
use crate::error::{Error, ErrorKind};
use crate::lookup::RESOLVER;

const SET_AUTHORITY: &str =
    "set `authority` (CAUDAL_AUTHORITY) to what `caudal security authority` prints, or `authority_file`";

/// A channel calls it again whenever its connection has ended.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) security: Arc<Security>,
    pub(crate) address: String,
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Watched<TlsStream<TcpStream>>>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, StdError>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}

impl Connector {
    async fn connect(self, uri: Uri) -> Result<TokioIo<Watched<TlsStream<TcpStream>>>, StdError> {
        let Connector { security, address } = self;
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host)
            .map_err(|_| invalid(format!("{address:?} has no host name that TLS accepts")))?;
        let credentials = security.current().await;
        let addresses = RESOLVER.resolve(&address).await?;
        let setting = credentials.texts.trust_setting().map(|key| security.source.place_of(key));
        let failed = |error| explain(&address, setting.as_deref(), error);
        let connector = TlsConnector::from(credentials.tls.clone());
        let handshake = |socket: TcpStream| connector.connect(name.clone(), socket);
        // The endpoint limits the time.
        let (mut stream, chosen) =
            dial::connect_with(&addresses, Duration::MAX, handshake).await?.map_err(failed)?;

        // TLS 1.3 refuses a client's certificate after the handshake. Inside HTTP/2 that would look like a lost connection.
        if credentials.tls.client_auth_cert_resolver.has_certs() {
            tokio::select! {
                first = stream.fill_buf() => first.map(|_| ()).map_err(failed)?,
                // A broker speaks first. A proxy may not, but it has no certificate from a cluster key.
                () = tokio::time::sleep(CERTIFICATE_PATIENCE), if !credentials.is_pinned => {}
            }
        }
        let chain = stream.get_ref().1.peer_certificates().filter(|_| credentials.is_pinned);
        security.state().authority = chain.and_then(<[_]>::last).map(|last| last.to_vec());
        Ok(TokioIo::new(Watched::new(stream, chosen)))
    }
}

/// What to do when a broker's certificate is from a CA that `setting` does not have.
fn update_advice(setting: &str) -> String {
    format!(
        "{setting} does not have that CA; if the cluster key was rotated, update it with what an operator gets from `caudal \
         security authority` (with --pem for a file); if the broker has tls.certificate, set `authority_file` to its CA"
    )
}

/// A handshake that would fail again is `Denied`; one that was cut off is `Unreachable`. `setting` says where the trusted CAs
/// are configured, if they are.
fn explain(address: &str, setting: Option<&str>, error: io::Error) -> Error {
    use AlertDescription as Alert;
    use rustls::Error as Tls;
    let why = tls::explain(&error);
    let message = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(Tls::InvalidCertificate(CertificateError::UnknownIssuer)) => format!(
            "{address} is not trusted: its certificate is from an unknown CA; {}",
            setting.map_or_else(|| SET_AUTHORITY.to_owned(), update_advice)
        ),
        Some(Tls::InvalidCertificate(CertificateError::Other(other))) => {
            match other.0.downcast_ref::<OtherAuthority>().zip(setting) {
                Some((other, setting)) => format!(
                    "{address} is not trusted: its certificate is from {}; {}",
                    other
                        .found()
                        .map_or("an unknown CA".to_owned(), |hash| format!("the cluster key {hash}")),
                    update_advice(setting)
                ),
                None => format!("{address} is not trusted: {why}"),
            }
        }
        Some(Tls::InvalidCertificate(_)) => format!("{address} is not trusted: {why}"),
        Some(Tls::InvalidMessage(_)) => format!(
            "{address} responds without TLS: configure the cluster key on that broker, or connect without a CA and credentials"
        ),
        Some(Tls::AlertReceived(Alert::NoApplicationProtocol)) => {
            format!("{address} does not serve gRPC: check that this is the broker's gRPC port (grpc.listen)")
        }
        Some(Tls::AlertReceived(
            Alert::BadCertificate
            | Alert::UnknownCA
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnsupportedCertificate
            | Alert::DecryptError,
        )) => format!(
            "{address} rejects this client's certificate: {why}, and its log has the reason; a certificate from `caudal user \
             certificate` must be issued again after a key rotation, and any other must be from a CA in tls.client_authority"
        ),
        Some(Tls::AlertReceived(Alert::InternalError | Alert::CloseNotify)) | None => {
            let message = format!(
                "{address} aborted the TLS handshake: {why}; does that broker have the cluster key? A proxy without a running broker does this too"
            );
            return Error::new(ErrorKind::Unreachable, message).caused_by(tls::explained(error));
        }
        Some(_) => format!("the TLS handshake with {address} failed: {why}"),
    };
    Error::new(ErrorKind::Denied, message).caused_by(tls::explained(error))
}
