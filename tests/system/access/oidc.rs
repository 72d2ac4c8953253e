//! A broker fetches the keys of an OpenID provider, which is a mock on loopback.

mod console;
mod outage;
mod rejections;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa;
use aws_lc_rs::signature::{self, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use caudal_net::tls::{provider, server_builder};
use caudal_tests::pki::{Ca, assert_explains, params, self_signed};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;

/// An HTTPS server with one response. With an empty response it stays silent.
struct Mock {
    url: String,
    ca_file: tempfile::NamedTempFile,
    response: Arc<Mutex<String>>,
    requests: Arc<AtomicUsize>,
}

impl Mock {
    async fn start(keys: &[&Value]) -> Mock {
        let (ca, listener) = (Ca::generate(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let pair = ca.issue(&params("provider", &["127.0.0.1"]));
        let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
        let own = SingleCertAndKey::from(CertifiedKey::from_der(vec![pair.der()], key, &provider()).unwrap());
        let tls = server_builder().with_no_client_auth().with_cert_resolver(Arc::new(own));
        let mock = Mock {
            url: format!("https://{}/keys?tenant=1", listener.local_addr().unwrap()),
            ca_file: tempfile::NamedTempFile::new().unwrap(),
            response: Arc::default(),
            requests: Arc::default(),
        };
        std::fs::write(&mock.ca_file, ca.pem()).unwrap();
        mock.publish(keys);
        let (response, requests) = (Arc::clone(&mock.response), Arc::clone(&mock.requests));
        tokio::spawn(async move {
            let (acceptor, mut open) = (tokio_rustls::TlsAcceptor::from(Arc::new(tls)), Vec::new());
            while let Ok((tcp, _)) = listener.accept().await {
                let Ok(stream) = acceptor.accept(tcp).await else { continue };
                let (mut stream, mut head) = (BufReader::new(stream), String::new());
                while !head.ends_with("\r\n\r\n")
                    && stream.read_line(&mut head).await.is_ok_and(|bytes| bytes > 0)
                {}
                if head.starts_with("GET /keys?tenant=1 HTTP/1.1\r\n")
                    && head.contains("\r\nhost: 127.0.0.1:")
                {
                    requests.fetch_add(1, Ordering::SeqCst);
                    let response = response.lock().unwrap().clone();
                    drop(stream.write_all(response.as_bytes()).await.and(stream.flush().await));
                    open.push(stream);
                }
            }
        });
        mock
    }

    fn respond(&self, head: &str, body: &str) {
        let chunks = format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
        *self.response.lock().unwrap() =
            format!("HTTP/1.1 {head}\r\ntransfer-encoding: chunked\r\n\r\n{chunks}");
    }

    fn publish(&self, keys: &[&Value]) {
        self.respond("200 OK", &json!({ "keys": keys }).to_string());
    }

    /// A broker that uses this provider, and a user for its tokens.
    async fn broker(&self, more: &[&str]) -> Secured {
        let url = format!("oidc.keys_url={}", self.url);
        let secured = Secured::start(1, &[&[&url, "oidc.issuer=idp", "oidc.audience=caudal"], more].concat());
        secured.user("ann", &[]).await;
        let oidc_subjects = Some(v1::Subjects { subjects: vec!["s".into()] });
        secured.alter("ann", UserChange { oidc_subjects, ..Default::default() }).await;
        secured
    }

    fn trusted(&self) -> String {
        format!("oidc.ca_file={}", self.ca_file.path().display())
    }
}

fn text(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

fn valid_claims() -> Value {
    json!({ "iss": "idp", "aud": "caudal", "sub": "s", "exp": 32_503_680_000_i64 })
}

fn token(kid: &str, alg: &str, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    token_with(kid, alg, valid_claims(), sign)
}

fn token_with(kid: &str, alg: &str, claims: Value, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let signed = [json!({ "kid": kid, "alg": alg }), claims].map(|part| text(part.to_string())).join(".");
    format!("Bearer {signed}.{}", text(sign(signed.as_bytes())))
}

/// A published key, and a token that it has signed.
type Signed = (Value, String);

fn okp(kid: &str) -> Signed {
    let pair = Ed25519KeyPair::generate().unwrap();
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": text(pair.public_key()) });
    (key, token(kid, "EdDSA", |message| pair.sign(message).as_ref().to_vec()))
}

fn ec(curve: &str, alg: &str, algorithm: &'static signature::EcdsaSigningAlgorithm) -> Signed {
    let pair = EcdsaKeyPair::generate(algorithm).unwrap();
    let point = &pair.public_key().as_ref()[1..];
    let (x, y) = point.split_at(point.len() / 2);
    let key = json!({ "kty": "EC", "crv": curve, "kid": curve, "use": "sig", "x": text(x), "y": text(y) });
    (key, token(curve, alg, |message| pair.sign(&SystemRandom::new(), message).unwrap().as_ref().to_vec()))
}

/// `fields` has the `kid`, and whatever else the provider publishes.
fn rsa_key(pair: &rsa::KeyPair, mut fields: Value, alg: &str) -> Signed {
    let padding: &'static dyn signature::RsaEncoding = match alg {
        "RS256" => &signature::RSA_PKCS1_SHA256,
        "RS512" => &signature::RSA_PKCS1_SHA512,
        _ => &signature::RSA_PSS_SHA384,
    };
    let token = token(fields["kid"].as_str().unwrap(), alg, |message| {
        let mut signed = vec![0; pair.public_modulus_len()];
        pair.sign(padding, &SystemRandom::new(), message, &mut signed).unwrap();
        signed
    });
    // In PKCS #1 the modulus follows two headers of four bytes, and its sign byte.
    (fields["kty"], fields["e"]) = ("RSA".into(), "AQAB".into());
    fields["n"] = text(&pair.public_key().as_ref()[9..265]).into();
    (fields, token)
}

fn bearer(secured: &Secured, token: &str) -> Grpc {
    secured.anonymous(0).with("authorization", token)
}

async fn accepts(secured: &Secured, token: &str) -> bool {
    bearer(secured, token).refusal().await.is_empty()
}

/// Waits until the health report contains `part`, or for `None`, until it has no problem with the keys.
fn health(secured: &Secured, part: Option<&str>) -> String {
    wait::until(&format!("the problem with the keys is {part:?}"), || {
        wait::that(secured.run("cluster health --json").stdout, |report| {
            let has_problem = report.contains("oidc-keys");
            part.map_or(!has_problem, |part| has_problem && report.contains(part))
        })
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_signing_keys_that_providers_publish_are_used_and_others_are_skipped() {
    let pair = rsa::KeyPair::generate(rsa::KeySize::Rsa2048).unwrap();
    let x5c = [STANDARD.encode(self_signed(params("signer", &[])).der())];
    let accepted = [
        rsa_key(&pair, json!({ "kid": "named", "use": "sig", "alg": "RS256" }), "RS256"),
        rsa_key(
            &pair,
            json!({ "kid": "chain", "use": "sig", "x5c": x5c, "x5t": "AA", "issuer": "idp" }),
            "RS256",
        ),
        rsa_key(&pair, json!({ "kid": "bare", "key_ops": ["verify"] }), "RS512"),
        rsa_key(&pair, json!({ "kid": "pss", "alg": "PS384" }), "PS384"),
        ec("P-256", "ES256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
        ec("P-384", "ES384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
        ec("P-521", "ES512", &signature::ECDSA_P521_SHA512_FIXED_SIGNING),
        okp("edwards"),
    ];
    let rejected = [
        rsa_key(&pair, json!({ "kid": "enc", "use": "enc" }), "RS256"),
        rsa_key(&pair, json!({ "kid": "oaep", "alg": "RSA-OAEP" }), "RS256"),
        rsa_key(&pair, json!({ "kid": "wrap", "key_ops": ["wrapKey"] }), "RS256"),
        rsa_key(&pair, json!({ "kid": "strict", "alg": "RS256" }), "RS512"),
    ];
    let unknown = [
        json!({ "kty": "AKP", "alg": "ML-DSA-65", "kid": "quantum", "pub": "AA" }),
        json!({ "kty": "OKP", "crv": "X25519", "x": "AA" }),
        json!({ "kty": "EC", "crv": "secp256k1", "x": "AA", "y": "AA" }),
        json!({ "kty": "oct", "k": "AA" }),
        json!({ "kty": "RSA", "n": 7 }),
        json!("no object"),
    ];
    let keys: Vec<_> = unknown.iter().chain(rejected.iter().chain(&accepted).map(|(key, _)| key)).collect();
    let mock = Mock::start(&keys).await;
    let secured = mock.broker(&[&mock.trusted(), "oidc.refresh=1s"]).await;
    for (signed, expected) in [(&accepted[..], true), (&rejected[..], false)] {
        for (key, token) in signed {
            assert_eq!(accepts(&secured, token).await, expected, "{}", key["kid"]);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_key_is_fetched_at_once_but_not_for_every_token() {
    let (old, new) = (okp("old"), okp("new"));
    let mock = Mock::start(&[&old.0]).await;
    let secured = mock.broker(&[&mock.trusted()]).await;
    assert!(accepts(&secured, &old.1).await);
    mock.publish(&[&new.0]);
    let mut kafka = secured.kafka(0, secured.key().anonymous()).await;
    kafka.shake_hands(1, "OAUTHBEARER").await;
    let response = kafka.step(format!("n,,\x01auth={}\x01\x01", new.1)).await;
    assert_eq!(
        response.error_code,
        caudal_kafka::ErrorCode::NONE,
        "the first login with the new key succeeds"
    );

    let (before, mut logins) = (mock.requests.load(Ordering::SeqCst), JoinSet::new());
    for token in (0..20).map(|number| okp(&number.to_string()).1).chain([old.1]) {
        let client = bearer(&secured, &token);
        logins.spawn(async move { client.refusal().await });
    }
    assert!(accepts(&secured, &new.1).await);
    assert_eq!(logins.join_all().await, ["NOT_AUTHENTICATED"; 21]);
    assert!(mock.requests.load(Ordering::SeqCst) - before <= 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_fetch_keeps_the_keys_and_shows_in_health() {
    let (old, new) = (okp("same"), okp("same"));
    let mock = Mock::start(&[&old.0]).await;
    let secured = mock.broker(&[&mock.trusted(), "oidc.refresh=1s"]).await;
    assert!(accepts(&secured, &old.1).await);
    let redirect = format!("302 Found\r\nlocation: {}", mock.url.replace("/keys", "/moved"));
    for (head, body, expected) in [
        ("503 Service Unavailable", "down".to_owned(), "503"),
        (&redirect, "moved".to_owned(), "redirects to"),
        ("200 OK", "<html>".to_owned(), "not valid JSON"),
        ("200 OK", r#"{"keys": []}"#.to_owned(), "jwks_uri"),
        ("200 OK", " ".repeat(2 << 20), "larger than"),
    ] {
        mock.respond(head, &body);
        health(&secured, Some(expected));
        assert!(accepts(&secured, &old.1).await, "{expected}");
    }
    // The same `kid` causes no fetch: only the periodic one replaces this key.
    mock.publish(&[&new.0]);
    health(&secured, None);
    assert_eq!([accepts(&secured, &new.1).await, accepts(&secured, &old.1).await], [true, false]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_starts_with_its_key_file_while_the_provider_is_silent() {
    let (saved, file) = (okp("saved"), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, json!({ "keys": [saved.0] }).to_string()).unwrap();
    let mock = Mock::start(&[]).await;
    mock.response.lock().unwrap().clear();
    let secured = mock.broker(&[&mock.trusted(), &format!("oidc.keys={}", file.path().display())]).await;
    assert!(accepts(&secured, &saved.1).await);
    health(&secured, Some("no complete response within"));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_from_an_unverified_server_are_not_used() {
    let (key, token) = okp("k");
    let mock = Mock::start(&[&key]).await;
    let secured = mock.broker(&[]).await;
    assert!(!accepts(&secured, &token).await);
    assert_explains(&health(&secured, Some("oidc.ca_file")), &["not from a trusted CA"]);
    assert_eq!(mock.requests.load(Ordering::SeqCst), 0);
}
