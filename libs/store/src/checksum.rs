//! Adds the checksums of uploads that `object_store` does not send, so that the server rejects a corrupted upload.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use caudal_proto::checksum::crc32c_append;
use http::HeaderValue;
use http::header::AUTHORIZATION;
use md5::{Digest, Md5};
use object_store::azure::{AzureAuthorizer, AzureCredentialProvider};
use object_store::client::HttpRequest;

/// How the uploads to a bucket get their checksum.
#[derive(Clone)]
pub(crate) enum Checksum {
    /// The request's signature covers the body's SHA-256.
    S3,
    Google,
    Azure {
        account: String,
        credentials: AzureCredentialProvider,
    },
}

impl Checksum {
    pub(crate) async fn add(&self, request: &mut HttpRequest, body: &[Bytes]) -> object_store::Result<()> {
        match self {
            Checksum::S3 => {}
            Checksum::Google => {
                let crc = body.iter().fold(0, |crc, part| crc32c_append(crc, part));
                request.headers_mut().insert("x-goog-hash", value("crc32c=", &crc.to_be_bytes()));
            }
            Checksum::Azure { account, credentials } => {
                let headers = request.headers_mut();
                let digest = body.iter().fold(Md5::new(), Md5::chain_update).finalize();
                headers.insert("content-md5", value("", &digest));
                // Unlike a token, an account key signs that header.
                if headers.get(AUTHORIZATION).is_some_and(|it| it.as_bytes().starts_with(b"SharedKey ")) {
                    headers.remove(AUTHORIZATION);
                    let credential = credentials.get_credential().await?;
                    AzureAuthorizer::new(&credential, account).try_authorize(request)?;
                }
            }
        }
        Ok(())
    }
}

fn value(prefix: &str, digest: &[u8]) -> HeaderValue {
    let text = format!("{prefix}{}", STANDARD.encode(digest));
    text.try_into().expect("invariant: base64 is valid in a header")
}
