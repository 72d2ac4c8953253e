//! Which certificates the connections to a provider accept.

use caudal_net::tls::RootVerifier;
use rustls::ClientConfig;

use crate::providers::is_true;
use crate::url::Provider;
use crate::{OpenError, Settings};

pub(crate) fn configure(settings: &Settings, provider: Provider) -> Result<ClientConfig, OpenError> {
    let is_set = |name| settings.library_option(provider, name).is_some_and(is_true);
    let mut roots = Vec::new();
    if let Some(path) = settings.get("AWS_CA_BUNDLE").filter(|_| provider == Provider::S3) {
        let bundle = std::fs::read_to_string(path).ok().and_then(|pem| RootVerifier::from_pem(&pem).ok());
        let problem = "does not name a readable file of PEM certificates";
        roots.push(bundle.ok_or_else(|| OpenError::Variable { name: "AWS_CA_BUNDLE".to_owned(), problem })?);
    } else if !is_set("DISABLE_SYSTEM_CERTIFICATES") {
        roots.push(RootVerifier::system());
    }
    let name = format!("{}PROXY_CA_CERTIFICATE", provider.prefix());
    let invalid = || OpenError::Variable { name: name.clone(), problem: "must contain a PEM certificate" };
    if let Some(pem) = settings.library_option(provider, "PROXY_CA_CERTIFICATE") {
        roots.push(RootVerifier::from_pem(pem).map_err(|_| invalid())?);
    }

    let mut verifier = roots.into_iter().reduce(RootVerifier::merge).ok_or_else(invalid)?;
    if is_set("ALLOW_INVALID_CERTIFICATES") {
        verifier = RootVerifier::accepting_any_certificate();
    }
    Ok(verifier.client_builder().with_no_client_auth())
}
