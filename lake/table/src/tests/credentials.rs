//! Tokens, OAuth2 and extra headers. `lake/tests/test_cloud.py` has signatures and vended credentials.

use std::sync::{Arc, Mutex};

use caudal_lake_decode::Mode;
use serde_json::json;

use super::mock_catalog::{Request, Response, behind, options, rejection, serve};
use super::world::World;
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

#[tokio::test]
async fn extra_headers_reach_only_the_catalog_and_appear_in_no_error() {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let server = |name: &'static str| {
        let seen = seen.clone();
        serve(move |request| {
            let key = request.headers().get("x-key").map_or("none", |value| value.to_str().unwrap());
            seen.lock().unwrap().push(format!("{name} {key}"));
            let is_token = request.uri() == "/token";
            std::future::ready(if is_token {
                (200, json!({"access_token": "t0ken"}))
            } else {
                rejection(403, "", key)
            })
        })
    };
    let catalog = server("catalog");
    for issuer in [catalog.clone(), server("issuer")] {
        let (credentials, headers) =
            (oauth("id:secret")(format!("{issuer}/token")), vec!["X-Key: hunter2".into()]);
        let options = CatalogOptions { credentials, headers, ..options(catalog.clone()) };
        let lake = Lake::open("unused").unwrap().with_catalog(options).unwrap();
        let error = lake.prepare().await.unwrap_err();
        assert!(!format!("{error} {lake:?}").contains("hunter"), "{error}");
    }
    assert_eq!(
        *seen.lock().unwrap(),
        ["catalog hunter2", "catalog hunter2", "issuer none", "catalog hunter2"]
    );
}

#[tokio::test]
async fn the_token_of_a_table_is_used_for_its_commits_until_it_is_rejected() {
    let (world, seen) = (World::new(Mode::Append).in_catalog(), Arc::new(Mutex::new(Vec::new())));
    let shared = seen.clone();
    let lake = behind(&world, move |catalog, request| {
        let token = request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned());
        let mut seen = shared.lock().unwrap();
        seen.extend(token.clone().map(|token| format!("{} {token}", request.method())));
        let has_expired = token.is_some() && seen.len() > 1;
        async move {
            if has_expired {
                return rejection(419, "AuthenticationTimeoutException", "expired");
            }
            let (status, mut body) = catalog.respond(&request).await;
            body["config"] = json!({"token": "of-table"});
            (status, body)
        }
    });
    world.member_of(&lake, world.connect().1, &[0]).await.put("k", r#"{"n": 1}"#).await;
    assert_eq!(*seen.lock().unwrap(), ["POST Bearer of-table"; 2]);
    assert_eq!(world.select("t", &["n"]).await, ["1"]);
}
