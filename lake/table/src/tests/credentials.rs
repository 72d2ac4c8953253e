//! Tokens and OAuth2.

use std::sync::{Arc, Mutex};

use serde_json::json;

use super::mock_catalog::{Request, Response, options, rejection, serve};
use crate::{CatalogOptions, Credentials, Lake};

/// A server that accepts only its newest token, and quotes what it rejects.
#[derive(Default)]
struct Server {
    issued: u32,
    rejected: u32,
    lifetime: u32,
}

impl Server {
    fn respond(&mut self, request: &Request) -> Response {
        let form = String::from_utf8_lossy(request.body());
        let header = request.headers().get("authorization").map_or("", |value| value.to_str().unwrap());
        if form == "grant_type=client_credentials&client_id=id&client_secret=hunter%262&scope=ROLE%3AALL" {
            self.issued += 1;
            (200, json!({"access_token": format!("hunter-{}", self.issued), "expires_in": self.lifetime}))
        } else if request.uri() == "/token" {
            (401, json!({"error": "invalid_client", "error_description": form}))
        } else if header == format!("Bearer hunter-{}", self.issued) {
            (200, json!({}))
        } else {
            self.rejected += 1;
            rejection(401, "NotAuthorizedException", header)
        }
    }
}

fn connect(credentials: impl FnOnce(String) -> Credentials) -> (Lake, Arc<Mutex<Server>>) {
    let server = Arc::new(Mutex::new(Server::default()));
    let shared = server.clone();
    let url = serve(move |request| std::future::ready(shared.lock().unwrap().respond(&request)));
    let options = CatalogOptions { credentials: credentials(format!("{url}/token")), ..options(url) };
    (Lake::open("unused").unwrap().with_catalog(options).unwrap(), server)
}

fn oauth(credential: &str) -> impl FnOnce(String) -> Credentials {
    move |url| Credentials::OAuth2 { url, credential: credential.into(), scope: "ROLE:ALL".to_owned() }
}

#[tokio::test]
async fn a_token_is_renewed_when_it_expires_and_when_it_is_revoked() {
    let (lake, server) = connect(oauth("id:hunter&2"));
    let counts = || server.lock().map(|server| (server.issued, server.rejected)).unwrap();
    lake.prepare().await.unwrap();
    server.lock().unwrap().lifetime = 1_000_000;
    lake.tables().await.unwrap();
    lake.tables().await.unwrap();
    assert_eq!(counts(), (2, 0));
    server.lock().unwrap().issued += 1;
    lake.tables().await.unwrap();
    assert_eq!(counts(), (4, 1));
    assert!(!format!("{lake:?}").contains("hunter"));
}

#[tokio::test]
async fn a_token_file_can_be_replaced() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (lake, server) = connect(|_| Credentials::TokenFile(file.path().to_owned()));
    assert!(lake.prepare().await.unwrap_err().to_string().contains("the token is empty"));
    for number in 0..2 {
        server.lock().unwrap().issued = number;
        std::fs::write(file.path(), format!("hunter-{number}\r\n")).unwrap();
        lake.tables().await.unwrap();
    }
}

#[tokio::test]
async fn rejected_secrets_appear_in_no_error() {
    for (lake, _) in [connect(oauth("id:hunter&3")), connect(|_| Credentials::Token("hunter-9".into()))] {
        let error = lake.prepare().await.unwrap_err();
        let text = format!("{error} {error:?} {lake:?}");
        assert!(text.contains("401 Unauthorized") && !text.contains("hunter"), "{text}");
    }
}
