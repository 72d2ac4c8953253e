//! The data directory of a secured broker: its users log in as before, its ACLs decide as before, and its audit trail is intact.

use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_client::administration::access::{Operation, Resource, Rule};
use caudal_client::{Client, ClientBuilder, Error, NewRecord, Start};
use caudal_harness::Broker;
use caudal_harness::cluster_key::KeyFile;
use caudal_net::authority::{ClusterKey, Role};
use caudal_proto::v1::CreateUserKeyRequest;
use caudal_proto::v1::access_service_client::AccessServiceClient;

use crate::compat::data::all_there;
use crate::compat::{releases, written};

/// The name of the archive, and of the directory in it. The data directory is `secured/1`.
pub(crate) const ARCHIVE: &str = "secured";

/// The password of every user that has one.
pub(crate) const PASSWORD: &str = "only for tests";

/// The topics, each with one partition and some records.
pub(crate) const TOPICS: [&str; 3] = ["orders-eu", "orders-secret", "wages"];

/// How many records are compared of each topic. The audit trail has thousands.
const RECORDS_MAX: i64 = 30;

/// PKCS #8 of a P-256 key without its public part, up to the 32 bytes of the private key.
const PKCS8_HEADER: &[u8] = b"\x30\x41\x02\x01\x00\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\
                              \x04\x27\x30\x25\x02\x01\x01\x04\x20";

/// A broker with the archive's cluster key. Dropping it kills it.
pub(crate) struct Secured {
    pub(crate) broker: Broker,
    key: KeyFile,
}

/// Writes the archive's cluster key into `directory`. It is derived from a public sentence, so it protects nothing.
pub(crate) fn dummy_key(directory: &Path) -> KeyFile {
    let private = digest(&SHA256, b"the cluster key of Caudal's compatibility tests");
    let pair =
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_ASN1_SIGNING, &[PKCS8_HEADER, private.as_ref()].concat());
    let line = format!("caudal-key-1:{}", URL_SAFE_NO_PAD.encode(pair.unwrap().to_pkcs8v1().unwrap()));
    let mut file = KeyFile::create(directory).unwrap();
    file.replace(&[ClusterKey::parse(&line).unwrap().signer()]).unwrap();
    file
}

impl Secured {
    /// Starts it on the archive's directory below `directory`.
    pub(crate) fn start(directory: &Path) -> Secured {
        let key = dummy_key(directory);
        std::fs::create_dir_all(directory.join(ARCHIVE)).unwrap();
        let broker =
            Broker::start(&directory.join(ARCHIVE).join("1"), &["shards=1", &key.setting()]).unwrap();
        Secured { broker, key }
    }

    /// A client that has the cluster key.
    pub(crate) async fn operator(&self) -> Client {
        caudal_tests::sdk::connect(&self.broker).await
    }

    /// A client that trusts the broker, and has no credentials yet.
    fn client(&self) -> ClientBuilder {
        caudal_tests::sdk::builder(&self.broker.without_key())
            .authority(self.key.key.signer().hash().to_string())
    }

    /// Gives a user a key for Pub/Sub and one for Kinesis.
    pub(crate) async fn add_keys(&self, user: &str) {
        let file = self.key.path.with_file_name(format!("{user}.json"));
        self.broker.ok((["user", "key", user, "--for", "pubsub", "--file"], [file]));
        self.kinesis_secret(user).await;
    }

    /// Creates a user's access key. Brokers derive its secret, so a repeated request returns the same one.
    async fn kinesis_secret(&self, user: &str) -> String {
        let seed = digest(&SHA256, user.as_bytes()).as_ref().to_vec().into();
        let request =
            CreateUserKeyRequest { user: user.into(), kind: "kinesis".into(), seed, ..Default::default() };
        let mut access = AccessServiceClient::new(self.key.operator(self.broker.address()));
        access.create_user_key(request).await.unwrap().into_inner().secret
    }

    /// Users, ACLs and records, and what each user can do, as lines of text.
    async fn holdings(&self) -> Vec<String> {
        let operator = self.operator().await;
        let mut lines = Vec::new();
        for rule in operator.admin().list_rules(None).await.unwrap() {
            let Rule { user, resource, name, prefixed, operation, deny, host, .. } = rule;
            let (operation, resource) = (operation.name(), resource.name());
            lines.push(format!(
                "acl {user} {operation} {resource} {name:?} prefixed={prefixed} deny={deny} host={host:?}"
            ));
        }
        for key in operator.admin().list_user_keys().await.unwrap() {
            let (user, crc) = (&key.user, crc32fast::hash(&key.public_key));
            lines.push(format!("key {user} {} at={} crc32={crc:08x}", key.kind, key.created_ms));
            if key.kind == "kinesis" {
                let crc = crc32fast::hash((key.id + &self.kinesis_secret(user).await).as_bytes());
                lines.push(format!("credentials {user} crc32={crc:08x}"));
            }
        }
        for user in operator.admin().list_users().await.unwrap() {
            assert_ne!(user.name, "deleted", "a deleted user is back");
            let (name, subjects) = (&user.name, (&user.certificate_subjects, &user.oidc_subjects));
            lines.push(format!(
                "user {name} id={} admin={} mechanisms={:?}",
                user.id, user.admin, user.mechanisms
            ));
            lines.push(format!("user {name} subjects={subjects:?} quotas={:?}", user.quotas));
            let issued = self.key.key.signer().issue(Role::User(user.id)).unwrap();
            let pem = self.key.path.with_file_name("user.pem");
            std::fs::write(&pem, issued.certificate_pem() + &issued.secret_key_pem()).unwrap();
            for (login, client) in [
                ("password", self.client().password(name, PASSWORD)),
                ("certificate", self.client().certificate_files(&pem, &pem)),
            ] {
                lines.push(format!("login {name} by {login} {}", readable(client).await));
            }
        }
        lines.push(format!(
            "login with a wrong password {}",
            readable(self.client().password("alice", "wrong")).await
        ));
        lines.push(format!("login without credentials {}", readable(self.client()).await));
        for topic in TOPICS.into_iter().chain(["__audit"]) {
            let values = read(&operator, topic).await.unwrap().into_iter().enumerate();
            lines.extend(values.map(|(offset, value)| format!("record {topic} {offset} {value}")));
        }
        lines
    }

    /// Users and ACLs can be added, and take effect.
    async fn add_user(&self) {
        let admin = self.operator().await.admin();
        admin.user("newcomer").password(PASSWORD).create().await.unwrap();
        admin
            .alter_rules(&[], &[Rule::allow("newcomer", Operation::All, Resource::Topic, "wages")])
            .await
            .unwrap();
        let client = self.client().password("newcomer", PASSWORD).connect().await.unwrap();
        let producer = client.producer().build().await.unwrap();
        producer
            .send(NewRecord::to("wages").value("written after the upgrade"))
            .await
            .unwrap()
            .await
            .unwrap();
    }
}

/// Which topics a client can read.
async fn readable(client: ClientBuilder) -> String {
    let client = match client.connect().await {
        Ok(client) => client,
        Err(error) => return format!("fails: {:?}", error.kind()),
    };
    let mut results = Vec::new();
    for topic in TOPICS {
        results.push(format!(
            "{topic}={:?}",
            read(&client, topic).await.map(drop).map_err(|error| error.kind())
        ));
    }
    format!("reads {}", results.join(" "))
}

/// The first values of a topic.
async fn read(client: &Client, topic: &str) -> Result<Vec<String>, Error> {
    let mut consumer = client.consumer().build().await?;
    let end = consumer.assign(topic, 0, Start::End).await?;
    consumer.unassign(topic, 0).await?;
    consumer.assign_until(topic, 0, Start::Start, end.min(RECORDS_MAX)).await?;
    let mut values = Vec::new();
    while let Some(record) = consumer.next().await? {
        values.push(String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned());
    }
    Ok(values)
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_secured_broker_keeps_its_users_and_acls() {
    record().await;
    let secured: Vec<_> =
        releases::all().into_iter().filter(|release| release.has_archive(ARCHIVE)).collect();
    assert!(!secured.is_empty(), "no release has an archive of a secured broker");
    for release in secured {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), ARCHIVE);
        let mut secured = Secured::start(directory.path());
        let kept = release.lines("secured.txt");
        let broken = format!("an upgrade from release {} changes users, ACLs or records", release.commit);
        all_there(&broken, kept.iter(), &secured.holdings().await);
        release.compare(ARCHIVE, &secured.broker, &[]).await;
        secured.add_user().await;
        secured.broker.kill().unwrap();
        secured.broker.restart().unwrap();
        let found = secured.holdings().await;
        all_there(&format!("{broken}, after a restart"), kept.iter(), &found);
        assert!(found.iter().any(|line| line.starts_with("login newcomer by password reads")), "{found:#?}");
    }
}

#[test]
fn data_of_a_secured_broker_does_not_start_without_its_key() {
    for release in releases::all().into_iter().filter(|release| release.has_archive(ARCHIVE)) {
        let directory = tempfile::tempdir().unwrap();
        release.unpack(directory.path(), ARCHIVE);
        let data = directory.path().join(ARCHIVE).join("1");
        let Err(error) = Broker::start(&data, &["security.allow_insecure=true"]) else {
            panic!("the data of release {} starts without its key", release.commit);
        };
        let error = error.to_string();
        assert!(
            error.contains("exit status: 1") && error.contains("belongs to a secured cluster"),
            "{error}"
        );
        Broker::start(&data, &["shards=1", "security.disabled=true"]).unwrap();
    }
}

/// Writes the archive of a new release, if one is to be recorded.
async fn record() {
    let Some(release) = releases::lacking(ARCHIVE) else { return };
    let directory = tempfile::tempdir().unwrap();
    written::secured::write(directory.path()).await;
    release.pack(directory.path(), ARCHIVE);
    release.write("secured.txt", &Secured::start(directory.path()).holdings().await);
}
