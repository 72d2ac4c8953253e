//! TLS and logins: the application does not notice a renewed login, and gets a refusal at once.

use std::fs::write;

use caudal_client::{
    Client, ClientBuilder, Consumer, Error, ErrorKind, NewRecord, Producer, Profile, Reason, Start,
};
use caudal_net::authority::{Authority, ClusterKey, Role};

use crate::fake::{Cluster, Fault, refusal, soon};

/// Two brokers with TLS, of which the second leads "t"; and a client that trusts them.
async fn secured() -> (Cluster, ClientBuilder) {
    let cluster = Cluster::start(2).await;
    cluster.topic("t", 1);
    cluster.move_leader("t", 0, 1);
    let key = cluster.secure().await;
    let trusting = builder(&cluster).authority(key.hash().to_string());
    (cluster, trusting)
}

fn builder(cluster: &Cluster) -> ClientBuilder {
    Client::builder(&cluster.lock().addresses[0])
}

async fn send(producer: &Producer, value: &str) -> Result<(), Error> {
    soon("a result", async { producer.send(NewRecord::to("t").value(value)).await?.await.map(drop) }).await
}

/// A producer, a consumer, and a member of a group.
struct Application(Producer, [Consumer; 2]);

impl Application {
    async fn start(client: &Client) -> Application {
        let mut alone = client.consumer().build().await.unwrap();
        alone.assign("t", 0, Start::Start).await.unwrap();
        let member = client.consumer().group("g").subscribe(["t"]).build().await.unwrap();
        let mut application = Application(client.producer().build().await.unwrap(), [alone, member]);
        application.passes("start").await;
        application
    }

    async fn passes(&mut self, value: &str) {
        send(&self.0, value).await.unwrap();
        for consumer in &mut self.1 {
            let record = soon("a record", consumer.next()).await.unwrap().unwrap();
            assert_eq!(record.value.as_deref(), Some(value.as_bytes()));
        }
        soon("a commit", self.1[1].commit()).await.unwrap();
    }

    async fn is_denied(&mut self, says: &str) {
        for consumer in &mut self.1 {
            denied(soon("a refusal", consumer.next()).await, says);
        }
        denied(send(&self.0, "denied").await, says);
    }
}

#[track_caller]
fn denied<T>(outcome: Result<T, Error>, says: &str) {
    let error = outcome.map(drop).unwrap_err();
    assert!(
        error.kind() == ErrorKind::Denied && !error.is_retriable() && error.message().contains(says),
        "{error:?}"
    );
}

#[tokio::test]
async fn an_application_does_not_notice_restarts_or_ended_logins() {
    let (cluster, trusting) = secured().await;
    let client = trusting.password("ana", "first").connect().await.unwrap();
    let mut application = Application::start(&client).await;
    assert_eq!(cluster.lock().access.refused, 0, "no token goes to another broker");
    cluster.restart().await;
    application.passes("restarted").await;
    cluster.lock().access.tokens.clear();
    cluster.log_out_sessions("g");
    application.passes("logged out").await;
    cluster.lock().access.tokens.clear();
    client.admin().new_topic("once").create().await.unwrap();
    assert_eq!(cluster.values("t", 0), ["start", "restarted", "logged out"]);
}

#[tokio::test]
async fn a_token_is_kept_until_it_is_old() {
    for (token_ms, only_sha512, logins) in [(u64::MAX, false, 0), (0, false, 3), (0, true, 3)] {
        let (cluster, trusting) = secured().await;
        cluster.lock().access.token_ms = token_ms;
        cluster.lock().access.only_sha512 = only_sha512;
        let admin = trusting.password("ana", "first").connect().await.unwrap().admin();
        cluster.lock().access.logins = 0;
        for _ in 0..3 {
            admin.list_topics(false).await.unwrap();
        }
        assert_eq!(cluster.lock().access.logins, logins);
    }
}

#[tokio::test]
async fn a_changed_profile_is_taken_and_a_broken_one_is_not() {
    let (cluster, _) = secured().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let change = |password| {
        let (unused, hash) = (Authority::generate().unwrap().hash(), cluster.new_key().hash());
        cluster.lock().access.password = password;
        write(
            &file,
            format!("[profile.p]\nauthority = '{unused}, {hash}'\nuser = 'ana'\npassword = '{password}'"),
        )
        .unwrap();
    };
    change("first");
    let builder = builder(&cluster).profile(Profile::in_file(&file, "p").unwrap());
    assert!(!format!("{builder:#?}").contains("first"));
    let mut application = Application::start(&builder.connect().await.unwrap()).await;
    change("second");
    cluster.restart().await;
    application.passes("changed").await;
    for half in ["[profile.p]\n", "[profile.p]\nauthority = 'sha"] {
        write(&file, half).unwrap();
        cluster.restart().await;
        application.passes(half).await;
    }
}

#[tokio::test]
async fn changed_password_and_token_files_are_taken() {
    let (cluster, trusting) = secured().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    let accept = |secret: &'static str| {
        cluster.lock().access.password = secret;
        cluster.lock().access.tokens = [(0, secret.to_owned())].into();
    };
    for builder in [trusting.clone().password_file("ana", &file), trusting.token_file(&file)] {
        accept("a");
        write(&file, "\u{feff}a\r\n").unwrap();
        let admin = builder.connect().await.unwrap().admin();
        accept("b");
        denied(admin.list_topics(false).await, "");
        write(&file, b"\xff\xfeb\0\n\0").unwrap();
        admin.list_topics(false).await.unwrap();
    }
}

#[tokio::test]
async fn no_login_begins_before_the_broker_is_verified() {
    let (cluster, old) = secured().await;
    let (key, file) = (cluster.new_key(), tempfile::NamedTempFile::new().unwrap());
    let log_in = |builder: ClientBuilder| builder.password("ana", "first").connect();
    denied(log_in(old).await, &format!("is from the cluster key {}", key.hash()));
    denied(log_in(builder(&cluster)).await, "unknown CA");
    write(&file, ClusterKey::from(key).authorities_pem()).unwrap();
    let by_name = cluster.lock().addresses[0].replace("127.0.0.1", "localhost");
    denied(log_in(Client::builder(&by_name).authority_file(&file)).await, "not valid for name");
    assert_eq!(cluster.lock().access.logins, 0);
    log_in(builder(&cluster).authority_file(&file)).await.unwrap();
    cluster.lock().access.lacks_server_key = true;
    denied(log_in(builder(&cluster).authority_file(&file)).await, "did not prove");
}

#[tokio::test]
async fn no_password_goes_to_a_broker_without_tls() {
    let cluster = Cluster::start(1).await;
    let error = builder(&cluster).password("ana", "first").connect().await.unwrap_err();
    assert!(error.message().contains("TLS") && error.message().contains("cluster key"), "{error}");
    assert_eq!(cluster.lock().access.logins, 0);
    denied(cluster.client().await.admin().user("ana").password("first").create().await, "without TLS");
}

#[tokio::test]
async fn a_wrong_password_ends_calls_producers_and_consumers() {
    let (cluster, trusting) = secured().await;
    denied(trusting.clone().password("ana", "other").connect().await, "cannot log in as \"ana\"");
    let client = trusting.password("ana", "first").connect().await.unwrap();
    let mut application = Application::start(&client).await;
    cluster.lock().access.password = "second";
    cluster.restart().await;
    application.is_denied("password is wrong").await;
    denied(send(&client.producer().build().await.unwrap(), "new").await, "password is wrong");
}

#[tokio::test]
async fn another_authority_ends_producers_and_consumers() {
    let (cluster, trusting) = secured().await;
    let mut application =
        Application::start(&trusting.password("ana", "first").connect().await.unwrap()).await;
    cluster.new_key();
    cluster.restart().await;
    application.is_denied("is not trusted").await;
}

#[tokio::test]
async fn what_only_the_leader_denies_ends_too_and_may_be_allowed_later() {
    let (cluster, trusting) = secured().await;
    let client = trusting.password("ana", "first").connect().await.unwrap();
    let mut application = Application::start(&client).await;
    cluster.lock().access.denying = Some(1);
    cluster.restart().await;
    application.is_denied("denied by script").await;
    let late = async { client.consumer().group("late").subscribe(["t"]).build().await?.next().await };
    denied(soon("a refusal", late).await, "denied by script");
    cluster.lock().access.denying = None;
    // A refusal may still be on its way.
    soon("a receipt", async { while send(&application.0, "allowed").await.is_err() {} }).await;
    cluster.faults([Fault::Refuse(refusal(Reason::NotAllowed, false))]);
    denied(send(&application.0, "one batch").await, "NOT_ALLOWED");
    send(&application.0, "last").await.unwrap();
    assert_eq!(cluster.values("t", 0), ["start", "allowed", "last"]);
}

#[tokio::test]
async fn wrong_settings_are_explained_without_their_secrets() {
    let (cluster, base) = secured().await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        write(folder.path().join(name), text).map(|()| folder.path().join(name)).unwrap()
    };
    let [one, other] = [1, 2].map(|id| cluster.new_key().issue(Role::User(id)).unwrap());
    let (words, certificate) = (file("words", "planted words"), file("certificate", &one.certificate_pem()));
    for (builder, says) in [
        (base.clone().authority("planted"), "64 hexadecimal digits"),
        (base.clone().authority_file(&words), "both `authority` and `authority_file`"),
        (builder(&cluster).authority_file(&words), "no complete certificate"),
        (base.clone().password_file("ana", file("empty", "\n")), "it is empty"),
        (base.clone().password_file("ana", folder.path().join("none")), "cannot read"),
        (base.clone().token_file(&words), "without spaces"),
        (base.clone().cluster_key_file(&words), "is not a cluster key"),
        (base.clone().certificate_files(&certificate, &words), "no private key"),
        (base.certificate_files(&certificate, file("key", &other.secret_key_pem())), "does not match"),
    ] {
        let error = format!("{:#?}", builder.connect().await.unwrap_err());
        assert!(error.contains("Invalid") && error.contains(says) && !error.contains("planted"), "{error}");
    }
}
