//! What Pub/Sub and Kinesis clients need from the catalog of a secured cluster: the keys of users, and topic annotations.

mod access_keys;
mod annotations;
mod tokens;

use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaEncoding};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_harness::cluster_bin::Cluster;
use caudal_harness::cluster_key::{self, KeyFile};
use caudal_proto::v1;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Request};

/// Brokers with a cluster key, the topic `orders`, and the user `ann`, who may read it.
struct Secured {
    cluster: Cluster,
    key: KeyFile,
    directory: tempfile::TempDir,
}

/// A credentials file, as Google's clients use it.
struct Account {
    file: Value,
    pair: rsa::KeyPair,
    /// The broker's time when it created the key, in seconds.
    now: i64,
}

impl Secured {
    fn start(brokers: usize) -> Secured {
        let directory = tempfile::tempdir().unwrap();
        let key = KeyFile::create(directory.path()).unwrap();
        let cluster = Cluster::start_with(directory.path(), brokers, &[&key.setting()]).unwrap();
        let secured = Secured { cluster, key, directory };
        for line in ["topic create orders", "user create ann --no-password", "access allow ann read orders"] {
            secured.run(line).unwrap();
        }
        secured
    }

    /// Runs a command as the operator; `DIR` stands for the test's directory. Returns its stdout, or its stderr if it fails.
    fn run(&self, line: &str) -> Result<String, String> {
        let directory = self.directory.path().to_str().unwrap();
        let words: Vec<String> = line.split(' ').map(|word| word.replace("DIR", directory)).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let output = self.key.caudal(&self.cluster.addresses(), &words, b"").unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    fn account(&self, user: &str, file: &str) -> Account {
        let output = self.run(&format!("user key {user} --for pubsub --file DIR/{file} --json")).unwrap();
        let now =
            serde_json::from_str::<Value>(&output).unwrap()["key"]["created_ms"].as_i64().unwrap() / 1000;
        let file: Value =
            serde_json::from_slice(&std::fs::read(self.directory.path().join(file)).unwrap()).unwrap();
        let der =
            PrivatePkcs8KeyDer::from_pem_slice(file["private_key"].as_str().unwrap().as_bytes()).unwrap();
        Account { file, pair: rsa::KeyPair::from_pkcs8(der.secret_pkcs8_der()).unwrap(), now }
    }

    /// A connection without a client certificate.
    fn channel(&self, broker: usize) -> Channel {
        cluster_key::channel(self.cluster.brokers[broker].address(), self.key.anonymous())
    }

    async fn wait_for_audit_event(&self, text: &str) {
        for _ in 0..600 {
            if self.run("consume __audit -e").is_ok_and(|events| events.contains(text)) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("the audit log lacks {text:?}");
    }
}

impl Account {
    fn id(&self) -> &str {
        self.file["private_key_id"].as_str().unwrap()
    }

    fn token(&self) -> String {
        self.token_with(&json!({}))
    }

    fn token_with(&self, changes: &Value) -> String {
        self.sign(&self.unsigned(changes), &RSA_PKCS1_SHA256)
    }

    /// The header and claims of a valid token, except for these changes.
    fn unsigned(&self, changes: &Value) -> String {
        let email = &self.file["client_email"];
        let mut header = json!({"alg": "RS256", "typ": "JWT", "kid": self.id()});
        let mut claims = json!({"iss": email, "sub": email, "iat": self.now, "exp": self.now + 3600});
        for (name, value) in changes.as_object().unwrap() {
            let part =
                if ["alg", "kid", "crit"].contains(&name.as_str()) { &mut header } else { &mut claims };
            part[name] = value.clone();
        }
        [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".")
    }

    fn sign(&self, unsigned: &str, algorithm: &'static dyn RsaEncoding) -> String {
        let mut signature = vec![0; self.pair.public_modulus_len()];
        self.pair.sign(algorithm, &SystemRandom::new(), unsigned.as_bytes(), &mut signature).unwrap();
        format!("{unsigned}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

fn bearing<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}
