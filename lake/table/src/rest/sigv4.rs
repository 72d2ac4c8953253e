//! Signs requests to a catalog with AWS Signature Version 4.

use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::HttpRequest;
use reqwest::{Body, Request};

use super::auth::is_word;
use super::http::CatalogError;
use crate::store::open::environment;

#[derive(Debug)]
pub(super) struct Signer {
    credentials: AwsCredentialProvider,
    service: String,
    region: String,
}

impl Signer {
    /// The credentials have the same sources as those for S3, and are renewed in the same way.
    pub(super) fn new(service: &str, region: &str) -> Result<Signer, String> {
        if let Some(name) = [service, region].into_iter().find(|name| !is_aws_name(name)) {
            return Err(format!("{name:?} is not the name of an AWS service or region"));
        }
        let credentials = environment().aws_credentials(region).map_err(|error| error.to_string())?;
        Ok(Signer { credentials, service: service.to_owned(), region: region.to_owned() })
    }

    /// Returns the session token that the request now contains.
    pub(super) async fn sign(&self, request: &mut Request) -> Result<Option<String>, CatalogError> {
        let failed = |error| CatalogError::Signature { cause: caudal_store::of_object(error).to_string() };
        let credential = self.credentials.get_credential().await.map_err(failed)?;
        // The library would panic.
        if !credential.token.iter().chain([&credential.key_id]).all(|text| text.is_empty() || is_word(text)) {
            return Err(CatalogError::InvalidToken);
        }
        let body = request.body().and_then(Body::as_bytes).unwrap_or_default();
        let mut signed = HttpRequest::new(body.to_vec().into());
        *signed.method_mut() = request.method().clone();
        *signed.uri_mut() = request.url().as_str().parse().map_err(|_| CatalogError::Malformed)?;
        *signed.headers_mut() = std::mem::take(request.headers_mut());
        let authorizer = AwsAuthorizer::new(&credential, &self.service, &self.region);
        authorizer.try_authorize(&mut signed, None).map_err(failed)?;
        *request.headers_mut() = signed.into_parts().0.headers;
        Ok(credential.token.clone())
    }
}

/// Whether a name can be that of a service or region. Those become parts of host names.
pub(crate) fn is_aws_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}
