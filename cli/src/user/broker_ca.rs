//! Finds the CA with which Kafka clients can verify the brokers.
//!
//! The SDK asks for a certificate from the cluster key. Kafka clients cannot, so they get `tls.certificate` if it is set.

use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use caudal_net::authority::AuthorityHash;
use caudal_net::dial;
use caudal_net::tls::{RootVerifier, describe, explain};
use rustls::ClientConnection;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use crate::context::Context;
use crate::failure::Failure;
use crate::security::Trust;
use crate::values::read_text;

/// What Kafka clients must trust to reach `servers`. `own` is what this command trusts.
pub(super) async fn for_kafka(
    context: &Context,
    own: &Trust,
    ca_file: Option<&Path>,
    servers: &[String],
) -> Result<Trust, Failure> {
    let (trust, verifier) = match (ca_file, own) {
        (Some(path), _) => from_file(path)?,
        (None, Trust::Key { .. }) => (Trust::System, RootVerifier::system()),
        // This command has verified the certificate that Kafka clients get.
        (None, own) => return Ok(own.clone()),
    };
    let chain = default_chain(context).await?;
    let Some((certificate, rest)) = chain.split_first() else { return Ok(trust) };
    if AuthorityHash::of_issuer(certificate).is_some() {
        return Ok(if ca_file.is_some() { trust } else { own.clone() });
    }
    // The certificate is that of one broker, and need not name the others.
    let names = servers.iter().filter_map(|server| host(server).ok());
    let verify = |name| verifier.verify_server_cert(certificate, rest, &name, &[], UnixTime::now());
    let Some(Err(error)) = names.map(verify).reduce(Result::or) else { return Ok(trust) };
    let tried = ca_file.map_or("the system's CAs".to_owned(), |path| path.display().to_string());
    Err(Failure::refused(format!(
        "the brokers present tls.certificate to Kafka clients, and it cannot be verified with {tried}: {}; pass --ca-file FILE \
         with the certificate of its CA, or with the certificate itself if it is self-signed",
        describe(&error)
    )))
}

/// What Caudal's own clients must trust. Other gRPC clients get the same certificate as Kafka clients.
pub(super) async fn for_caudal(
    context: &Context,
    own: &Trust,
    ca_file: Option<&Path>,
) -> Result<Trust, Failure> {
    if let Some(path) = ca_file {
        return Ok(from_file(path)?.0);
    }
    if matches!(own, Trust::Key { .. })
        && default_chain(context).await?.first().and_then(AuthorityHash::of_issuer).is_none()
    {
        context.note(
            "the brokers use tls.certificate: for gRPC clients other than the SDK and CLI, replace CAUDAL_AUTHORITY with \
             CAUDAL_AUTHORITY_FILE, set to the path of the CA certificate",
        );
    }
    Ok(own.clone())
}

fn from_file(path: &Path) -> Result<(Trust, RootVerifier), Failure> {
    let text = read_text(path).map_err(|error| Failure::refused(error.to_string()))?;
    let verifier = RootVerifier::from_pem(&text)
        .map_err(|why| Failure::refused(format!("--ca-file {}: {why}", path.display())))?;
    Ok((Trust::File(std::path::absolute(path).unwrap_or_else(|_| path.to_owned())), verifier))
}

/// The certificates that a broker presents by default. They are the same on all its listeners, and the gRPC listener is known
/// to be reachable from here. They are not verified, so they only decide between CAs that the user already trusts.
async fn default_chain(context: &Context) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let mut chain = Err(io::ErrorKind::NotFound.into());
    for address in &context.config.brokers {
        chain = chain_at(address, context.config.connect_timeout).await;
        if chain.is_ok() {
            break;
        }
    }
    chain.map_err(|error| {
        Failure::refused(format!("cannot read the brokers' certificate: {}", explain(&error)))
    })
}

async fn chain_at(address: &str, limit: Duration) -> io::Result<Vec<CertificateDer<'static>>> {
    let name = host(address)?;
    let addresses: Vec<_> = tokio::net::lookup_host(address).await?.collect();
    let on_thread = |tcp: tokio::net::TcpStream| {
        let name = name.clone();
        async move {
            let tcp = tcp.into_std()?;
            tokio::task::spawn_blocking(move || handshake(tcp, name, limit)).await?
        }
    };
    let (chain, chosen) = dial::connect_with(&addresses, limit, on_thread).await??;
    chosen.confirm();
    Ok(chain)
}

fn handshake(
    mut tcp: TcpStream,
    name: ServerName<'static>,
    limit: Duration,
) -> io::Result<Vec<CertificateDer<'static>>> {
    tcp.set_nonblocking(false)?;
    tcp.set_read_timeout(Some(limit))?;

    // The connection carries no data, and the caller verifies the chain.
    let config = RootVerifier::accepting_any_certificate().client_builder();
    let mut tls =
        ClientConnection::new(Arc::new(config.with_no_client_auth()), name).map_err(io::Error::other)?;
    tls.complete_io(&mut tcp)?;
    Ok(tls.peer_certificates().unwrap_or_default().to_vec())
}

fn host(address: &str) -> io::Result<ServerName<'static>> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)
}
