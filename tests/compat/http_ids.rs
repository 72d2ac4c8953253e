//! Senders of webhooks and of `Idempotency-Key` keep working before format level 5, and are deduplicated from then on.

use aws_lc_rs::hmac;
use caudal_harness::wait;
use caudal_tests::console::Client;

use crate::compat::brokers::{Brokers, Kind};
use crate::compat::releases;

const SECRET: &str = "the-secret-of-this-test";

#[test]
fn repeated_requests_are_stored_until_the_upgrade_to_level_5() {
    let directory = tempfile::tempdir().unwrap();
    releases::all().pop().unwrap().unpack(directory.path(), Kind::Alone.name());
    let secrets = directory.path().join("secrets");
    std::fs::write(&secrets, SECRET).unwrap();
    let file = format!("webhook.repo.secrets_file={}", secrets.display());
    let settings = ["webhook.repo.scheme=github", "webhook.repo.topic=posts", &file];
    let brokers = Brokers::start(directory.path(), Kind::Alone, &settings);
    let broker = &brokers.all[0];
    broker.ok("topic create posts -p 1");

    let mut client = Client::of(broker).with("content-type", "application/json");
    client.address = broker.address().parse().unwrap();
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes()), b"2");
    let github = client.with("x-hub-signature-256", &format!("sha256={}", hex::encode(signature)));
    let send_twice = |id: &str| {
        for _ in 0..2 {
            client
                .with("idempotency-key", id)
                .send("POST", "/v1/topics/posts/records", "1")
                .assert(200, "offset");
            github.with("x-github-delivery", id).send("POST", "/v1/webhooks/repo", "2").assert(200, "offset");
        }
    };

    send_twice("before");
    client
        .send("POST", "/v1/topics/posts/records?id_field=id", r#"{"id": 1}"#)
        .assert(400, "cluster upgrade");
    let conditional = client.with("if-none-match", "*");
    conditional.send("POST", "/v1/topics/posts/records?key=a", "3").assert(400, "cluster upgrade");
    wait::until("health warns", || wait::contains(broker.run("cluster health").stderr, "not deduplicated"));
    assert_eq!(broker.ok("consume posts -e -f %v"), "1212");

    broker.ok("cluster upgrade --yes");
    send_twice("after");
    assert_eq!(broker.ok("consume posts -e -f %v"), "121212");
}
