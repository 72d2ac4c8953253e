//! The keys of users, and the tokens that are signed with them.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaEncoding};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_harness::Cluster;
use caudal_proto::v1;
use caudal_proto::v1::topic_service_client::TopicServiceClient;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tonic::transport::Channel;
use tonic::{Code, Request};

use crate::access::{Secured, wait_until_users_agree};

/// Brokers with the topic `orders` and the user `ann`, who may read it.
pub async fn with_reader(brokers: usize) -> Secured {
    let secured = Secured::start(brokers, &[]);
    for command in ["user create ann --no-password", "access allow ann read orders"] {
        secured.ok(command);
        wait_until_users_agree(&secured).await;
    }
    secured
}

/// A credentials file, as Google's clients use it.
pub struct Account {
    pub file: Value,
    pub pair: rsa::KeyPair,
    /// The broker's time when it created the key, in seconds.
    pub now: i64,
}

impl Account {
    /// Creates a key, with its credentials in the file `name` of the cluster's directory. Returns when all brokers have it.
    pub async fn create(cluster: &Cluster, user: &str, name: &str) -> Account {
        let path = cluster.path(name);
        let created = cluster.json((format!("user key {user} --for pubsub --file"), [&path]));
        wait_until_users_agree(cluster).await;
        let now = created["key"]["created_ms"].as_i64().unwrap() / 1000;
        let file: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        let der =
            PrivatePkcs8KeyDer::from_pem_slice(file["private_key"].as_str().unwrap().as_bytes()).unwrap();
        Account { file, pair: rsa::KeyPair::from_pkcs8(der.secret_pkcs8_der()).unwrap(), now }
    }

    pub fn id(&self) -> &str {
        self.file["private_key_id"].as_str().unwrap()
    }

    pub fn token(&self) -> String {
        self.token_with(&json!({}))
    }

    pub fn token_with(&self, changes: &Value) -> String {
        self.sign(&self.unsigned(changes), &RSA_PKCS1_SHA256)
    }

    /// The header and claims of a valid token, except for these changes.
    pub fn unsigned(&self, changes: &Value) -> String {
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

    pub fn sign(&self, unsigned: &str, algorithm: &'static dyn RsaEncoding) -> String {
        let mut signature = vec![0; self.pair.public_modulus_len()];
        self.pair.sign(algorithm, &SystemRandom::new(), unsigned.as_bytes(), &mut signature).unwrap();
        format!("{unsigned}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

pub fn bearing<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("authorization", format!("Bearer {token}").parse().unwrap());
    request
}

/// How many topics the token's user sees.
pub async fn topics(channel: &Channel, token: &str) -> Result<usize, Code> {
    let request = bearing(token, v1::ListTopicsRequest::default());
    let response = TopicServiceClient::new(channel.clone()).list_topics(request).await;
    response.map(|response| response.get_ref().topics.len()).map_err(|status| status.code())
}
