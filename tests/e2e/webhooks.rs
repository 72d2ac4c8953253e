//! `POST /v1/webhooks/NAME`. `tests/webhooks/` signs with the vendors' own libraries, and has the cluster and the proxy.

use std::fs;
use std::io::{BufReader, Write};
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use aws_lc_rs::hmac;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_harness::{Broker, Cli, Fixture, wait};
use caudal_tests::console::{Client, Io, Response};
use caudal_tests::http::{scrape, wait_for_metric};
use tempfile::TempDir;

const SCHEMES: [&str; 4] = ["stripe", "github", "shopify", "standard"];

/// Standard Webhooks decodes it, and the other schemes use its text.
const SECRET: &str = "whsec_dGhlIGZpcnN0IHNlY3JldCBvZiB0ZXN0";
const OTHER_SECRET: &str = "whsec_YW5vdGhlciBzZWNyZXQgb2YgdGhlIHRlc3Q=";

/// Parsing and serializing it would change it.
const EVENT: &str = " {\"data\": {\"id\": \"inner\", \"n\": 1.10}, \"id\": \"evt_1\", \"type\": \"paid\", \"action\": \"\\u00e9\"}\r\n";

/// The file of secrets that the endpoints of a test share.
struct Secrets(TempDir);

impl Secrets {
    fn new(text: &str) -> Secrets {
        let secrets = Secrets(TempDir::new().unwrap());
        secrets.replace(text);
        secrets
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("secrets")
    }

    fn replace(&self, text: &str) {
        let next = self.0.path().join("next");
        fs::write(&next, text).unwrap();
        fs::rename(next, self.path()).unwrap();
    }

    /// An endpoint for each scheme, with its name. All write the topic `t` as the user `shop`.
    fn fixture(&self) -> Fixture {
        let mut fixture = Fixture::new();
        for scheme in SCHEMES {
            fixture = fixture
                .setting(format!("webhook.{scheme}.scheme={scheme}"))
                .setting(format!("webhook.{scheme}.secrets_file={}", self.path().display()))
                .setting(format!("webhook.{scheme}.topic=t"))
                .setting(format!("webhook.{scheme}.user=shop"));
        }
        fixture
    }
}

/// The time in seconds, by the file system's clock.
fn now() -> i64 {
    let created = tempfile::tempfile().unwrap().metadata().unwrap().modified().unwrap();
    created.duration_since(UNIX_EPOCH).unwrap().as_secs() as i64
}

/// The headers with which a sender delivers `body` at `time`.
fn sign(scheme: &str, secret: &str, time: i64, body: &str) -> Vec<(&'static str, String)> {
    let mac = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes());
    let hex = |text: &str| hex::encode(mac(secret.as_bytes(), text));
    match scheme {
        "stripe" => {
            vec![("stripe-signature", format!("t={time},v1=00,v1={},v0=00", hex(&format!("{time}.{body}"))))]
        }
        "github" => vec![
            ("x-hub-signature-256", format!("sha256={}", hex(body))),
            ("x-github-delivery", "guid-1".to_owned()),
            ("x-github-event", "issues".to_owned()),
        ],
        "shopify" => vec![
            ("x-shopify-hmac-sha256", BASE64_STANDARD.encode(mac(secret.as_bytes(), body))),
            ("x-shopify-webhook-id", "hook-1".to_owned()),
            ("x-shopify-topic", "orders/paid".to_owned()),
            ("x-shopify-shop-domain", "a.example".to_owned()),
        ],
        _ => {
            let key = BASE64_STANDARD.decode(&secret["whsec_".len()..]).unwrap();
            let signature = BASE64_STANDARD.encode(mac(&key, &format!("msg_1.{time}.{body}")));
            vec![
                ("webhook-signature", format!("v1a,AAAA v1,AAAA v1,{signature}")),
                ("webhook-id", "msg_1".to_owned()),
                ("webhook-timestamp", time.to_string()),
            ]
        }
    }
}

/// Sends deliveries to the gRPC port, with the host name that a proxy would pass on.
struct Sender(Client);

impl Sender {
    fn new(mut client: Client, broker: &Broker) -> Sender {
        client.address = broker.address().parse().unwrap();
        Sender(client.with("host", "hooks.example.com"))
    }

    fn signed(&self, scheme: &str, secret: &str, time: i64, body: &str) -> Client {
        let headers = sign(scheme, secret, time, body);
        headers.iter().fold(self.0.clone(), |client, (name, value)| client.with(name, value))
    }

    fn deliver(&self, scheme: &str, secret: &str, body: &str) -> Response {
        post(&self.signed(scheme, secret, now(), body), scheme, body)
    }

    /// Delivers an event with this id to the endpoint `github`.
    fn deliver_as(&self, id: &str, secret: &str, body: &str) -> Response {
        post(&self.signed("github", secret, 0, body).with("x-github-delivery", id), "github", body)
    }
}

fn post(client: &Client, endpoint: &str, body: &str) -> Response {
    client.send("POST", &format!("/v1/webhooks/{endpoint}"), body)
}

/// Sends a request on a connection that stays open.
fn exchange(connection: &mut BufReader<Box<dyn Io>>, request: &str) -> Response {
    connection.get_mut().write_all(request.as_bytes()).unwrap();
    Response::read(connection)
}

/// Waits until the endpoint `github` has a warning of this kind with these words, or with `None` until it has none.
#[track_caller]
fn wait_for_warning(broker: &Broker, kind: &str, words: Option<&str>) {
    wait::until(&format!("the warning {kind} is {words:?}"), || {
        let health = broker.json("cluster health");
        let mut warnings = health["warnings"].as_array().unwrap().iter().map(ToString::to_string);
        let found = warnings.find(|warning| warning.contains(kind) && warning.contains("github"));
        wait::that(found, |found| match words {
            Some(words) => found.as_ref().is_some_and(|warning| warning.contains(words)),
            None => found.is_none(),
        })
    });
}

fn deliveries(outcome: &str) -> String {
    format!(r#"caudal_webhook_deliveries_total{{endpoint="github",outcome="{outcome}"}}"#)
}

#[test]
fn a_final_slash_names_the_same_endpoint() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().topic("t").broker();
    let signed = Sender::new(Client::of(&broker), &broker).signed("github", SECRET, now(), EVENT);
    post(&signed, "github/", EVENT).assert(200, "offset");
    post(&signed, "github/more", EVENT).assert(404, "no webhook endpoint");
}

#[test]
fn each_scheme_stores_the_exact_body_with_its_id_and_type_and_no_signature() {
    let secrets = Secrets::new(&format!("# Two are valid.\r\n{OTHER_SECRET}\r\n\r\n  {SECRET}  \r\n"));
    let broker = secrets.fixture().topic("t").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    let time = now();
    for (offset, scheme) in SCHEMES.into_iter().enumerate() {
        post(&sender.signed(scheme, SECRET, time, EVENT), scheme, EVENT)
            .assert(200, &format!(r#""offset":{offset}"#));
    }
    assert_eq!(broker.ok("consume t -e -f %v"), EVENT.repeat(4));
    let expected = format!(
        "evt_1 webhook_endpoint=stripe;webhook_id=evt_1;webhook_type=paid;\n\
        guid-1 webhook_endpoint=github;webhook_id=guid-1;webhook_type=issues;webhook_action=é;\
        x-github-delivery=guid-1;x-github-event=issues;\n\
        hook-1 webhook_endpoint=shopify;webhook_id=hook-1;webhook_type=orders/paid;webhook_shop=a.example;\
        x-shopify-shop-domain=a.example;x-shopify-topic=orders/paid;x-shopify-webhook-id=hook-1;\n\
        msg_1 webhook_endpoint=standard;webhook_id=msg_1;webhook_type=paid;webhook-id=msg_1;webhook-timestamp={time};\n"
    );
    let stored = broker.ok(("consume t -e -f", [r"%k %h{%k=%v;}\n"]));
    assert_eq!(
        stored.split_inclusive([';', '\n']).filter(|it| !it.starts_with("__id")).collect::<String>(),
        expected
    );

    // An array is not split, and a large body is verified on another thread.
    let large = format!("[{}0]", "0,".repeat(100_000));
    for (id, body) in [("large", large.as_str()), ("form", "payload=%7B%7D")] {
        sender.deliver_as(id, OTHER_SECRET, body).assert(200, "offset");
    }
    assert!(broker.ok(r"consume t -o 4 -e -f %v\n") == format!("{large}\npayload=%7B%7D\n"));

    let head = sender.signed("github", SECRET, 0, "abc").with("x-github-delivery", "chunked").head(
        "POST",
        "/v1/webhooks/github",
        0,
    );
    let chunked =
        head.replace("content-length: 0", "transfer-encoding: chunked") + "1\r\na\r\n2\r\nbc\r\n0\r\n\r\n";
    exchange(&mut BufReader::new(sender.0.connect()), &chunked).assert(200, r#""offset":6"#);
}

#[test]
fn a_repeated_event_is_stored_once_for_each_endpoint_whatever_its_body() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().topic("t").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    for (offset, scheme) in SCHEMES.into_iter().enumerate() {
        sender.deliver(scheme, SECRET, EVENT).assert(200, &format!(r#""offset":{offset}}}"#));
        for body in [EVENT, r#"{"id": "evt_1", "pending_webhooks": 0}"#] {
            sender
                .deliver(scheme, SECRET, body)
                .assert(200, &format!(r#""offset":{offset},"duplicate":true"#));
        }
    }

    // The first is the id of another endpoint's event, and the others are too long for a record's id.
    for (offset, id) in (4..).zip(["evt_1".to_owned(), "x".repeat(255), "x".repeat(256)]) {
        sender.deliver_as(&id, SECRET, EVENT).assert(200, &format!(r#""offset":{offset}}}"#));
        sender.deliver_as(&id, SECRET, EVENT).assert(200, &format!(r#""offset":{offset},"duplicate":true"#));
    }
    assert_eq!(broker.ok("consume t -e -f %v"), EVENT.repeat(7));
    assert!(broker.ok("consume t -n 1 -f %h{%k=%v;}").contains("__id=stripe/evt_1;"));
}

#[test]
fn the_action_is_found_in_a_github_form_and_the_body_stays_exact() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().topic("t").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    for (body, action) in [
        ("payload=%7B%22title%22%3A%22a%26b%22%2C+%22action%22%3A%22%C3%A9+%2B%22%7D", Some("é +")),
        (r#"{"title": "&payload=%22", "action": "a+b"}"#, Some("a+b")),
        ("payload=%7B%22action%22%3A%FF%", None),
        ("payload=", None),
    ] {
        sender.deliver_as(body, SECRET, body).assert(200, "offset");
        assert_eq!(broker.ok("consume t -o -1 -e -f %v"), body);
        let headers = broker.ok(r"consume t -o -1 -e -f %h{%k=%v\n}");
        assert_eq!(headers.lines().find_map(|line| line.strip_prefix("webhook_action=")), action, "{body}");
    }
}

#[test]
fn a_record_keeps_the_headers_of_its_vendor_except_signatures_and_credentials() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().topic("t").broker();
    let mut client = Sender::new(Client::of(&broker), &broker).signed("shopify", SECRET, 0, EVENT);
    let kept = [
        ("X-Shopify-Triggered-At", "2026-03-29T18:00:27.877041743Z"),
        ("X-Shopify-Event-Id", "event-1"),
        ("X-Shopify-API-Version", "2026-01"),
        ("X-Shopify-Test", "true"),
        ("Shopify-Handle", "orders"),
    ];
    for (name, value) in kept {
        client = client.with(name, value);
    }
    let credentials = ["Shopify-Hmac-Sha256", "X-Shopify-Access-Token", "Authorization", "Cookie"];
    let foreign = ["X-GitHub-Event", "X-Forwarded-For", "webhook_action", "deliver-at"];
    for name in credentials.into_iter().chain(foreign) {
        client = client.with(name, "omitted");
    }
    client = client.with("X-Shopify-Long", &"omitted".repeat(40));
    for number in 0..40 {
        client = client.with(format!("X-Shopify-Z{number}").leak(), "filler");
    }
    post(&client, "shopify", EVENT).assert(200, "offset");

    let headers = broker.ok(r"consume t -e -f %h{%k=%v\n}");
    for (name, value) in kept {
        assert!(headers.contains(&format!("\n{}={value}\n", name.to_lowercase())), "{headers}");
    }
    assert!(!headers.contains("omitted") && !headers.contains("hmac"), "{headers}");
    assert_eq!(headers.lines().filter(|line| line.contains("shopify-")).count(), 32);
}

#[test]
fn a_wrong_or_expired_signature_is_rejected_and_writes_nothing() {
    let comment = "# This comment is long enough to be a secret.";
    let secrets = Secrets::new(&format!("{comment}\n{SECRET}\n"));
    let broker = secrets.fixture().topic("t").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    for scheme in SCHEMES {
        post(&sender.0, scheme, EVENT).assert(401, "no signature");
        sender.deliver(scheme, OTHER_SECRET, EVENT).assert(401, "does not match");
        let signed = sender.signed(scheme, SECRET, now(), EVENT);
        post(&signed, scheme, EVENT.trim()).assert(401, "does not match");
        post(&signed, scheme, &" ".repeat(100_000)).assert(401, "does not match");
    }
    sender.deliver("github", comment, EVENT).assert(401, "does not match");
    let (name, signature) = sign("github", SECRET, 0, EVENT).remove(0);
    post(&sender.0.with(name, &signature[..signature.len() - 2]), "github", EVENT)
        .assert(401, "does not match");

    for scheme in ["stripe", "standard"] {
        for time in [now() - 310, now() + 600, i64::MAX, i64::MIN] {
            post(&sender.signed(scheme, SECRET, time, EVENT), scheme, EVENT).assert(401, "5 minutes");
        }
    }
    // A captured delivery cannot be given a new time or another id, nor be downgraded.
    let old = sender.signed("standard", SECRET, now() - 600, EVENT);
    post(&old.with("webhook-timestamp", &now().to_string()), "standard", EVENT).assert(401, "does not match");
    let current = sender.signed("standard", SECRET, now(), EVENT);
    post(&current.with("webhook-id", "msg_2"), "standard", EVENT).assert(401, "does not match");
    let (name, signature) = sign("stripe", SECRET, now(), EVENT).remove(0);
    post(&sender.0.with(name, &signature.replace("v1=", "v0=")), "stripe", EVENT).assert(401, "no signature");
    post(&sender.0.with(name, &signature.replace("t=", "x=")), "stripe", EVENT).assert(401, "timestamp");
    post(&current, "absent", EVENT).assert(404, "no webhook endpoint");

    assert_eq!(broker.ok("consume t -e"), "");
    assert_eq!(scrape(&broker)[&deliveries("NOT_AUTHENTICATED")], 6.0);
    wait::until("the failure is logged", || wait::contains(broker.log(), "a webhook delivery failed"));
    post(&sender.signed("stripe", SECRET, now() - 120, EVENT), "stripe", EVENT).assert(200, "offset");
}

#[test]
fn secrets_are_rotated_without_a_restart_and_a_broken_file_is_reported() {
    let secrets = Secrets::new("");
    let broker = secrets.fixture().topic("t").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    let status = |secret| sender.deliver("github", secret, EVENT).status;
    wait_for_warning(&broker, "webhook-secrets", Some("has no secret"));
    assert_eq!([status(""), status(SECRET)], [401, 401]);

    secrets.replace(&format!("{SECRET}\n{OTHER_SECRET}\n"));
    wait_for_warning(&broker, "webhook-secrets", None);
    assert_eq!([status(SECRET), status(OTHER_SECRET)], [200, 200]);
    secrets.replace(OTHER_SECRET);
    wait::until("the old secret is revoked", || wait::equal(status(SECRET), 401));

    fs::remove_file(secrets.path()).unwrap();
    wait_for_warning(&broker, "webhook-secrets", Some("cannot read"));
    secrets.replace(&format!("{SECRET}\nhunter2\n"));
    wait_for_warning(&broker, "webhook-secrets", Some("line 2"));
    assert_eq!([status(SECRET), status(OTHER_SECRET)], [401, 200]);
    let shown = broker.log() + &broker.ok("cluster health");
    assert!(!shown.contains("hunter2") && !shown.contains(SECRET), "{shown}");

    secrets.replace("# Revoked.\n");
    wait_for_warning(&broker, "webhook-secrets", Some("has no secret"));
    assert_eq!(status(OTHER_SECRET), 401);
}

#[test]
fn a_delivery_has_the_permissions_of_its_user_and_lends_them_to_no_other_request() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().secured().topic("t").broker();
    let sender = Sender::new(Client::anonymous(&broker), &broker);
    wait_for_warning(&broker, "webhook-failing", Some("does not exist"));
    sender.deliver("github", OTHER_SECRET, EVENT).assert(401, "does not match");
    sender.deliver("github", SECRET, EVENT).assert(404, "UNKNOWN_USER");
    broker.ok("user create shop");
    sender.deliver("github", SECRET, EVENT).assert(403, "NOT_ALLOWED");
    wait_for_warning(&broker, "webhook-failing", Some("NOT_ALLOWED"));
    broker.ok("access allow shop produce t");
    Sender::new(Client::of(&broker), &broker).deliver("github", SECRET, EVENT).assert(401, "TLS_REQUIRED");
    assert_eq!(broker.ok("consume t -e"), "");

    // A proxy can send the requests of different clients on one connection.
    let request = |client: &Client, path: &str| client.head("POST", path, EVENT.len()) + EVENT;
    let delivery = |secret| request(&sender.signed("github", secret, 0, EVENT), "/v1/webhooks/github");
    let mut connection = BufReader::new(sender.0.connect());
    exchange(&mut connection, &delivery(SECRET)).assert(200, "offset");
    exchange(&mut connection, &delivery(OTHER_SECRET)).assert(401, "does not match");
    let plain = sender.0.with("content-type", "application/json");
    exchange(&mut connection, &request(&plain, "/v1/topics/t/records")).assert(401, "UNAUTHENTICATED");
    wait_for_warning(&broker, "webhook-failing", None);
    broker.ok("user delete shop --yes");
    exchange(&mut connection, &delivery(SECRET)).assert(404, "UNKNOWN_USER");
    assert_eq!(broker.ok("consume t -e -f %v"), EVENT);

    for (event, what) in [("\"login\"", "webhook github"), ("\"login-failed\"", "does not match")] {
        wait::until("the audit log has the event", || {
            let is_event = |line: &str| line.contains(event) && line.contains(what) && line.contains("shop");
            wait::that(broker.ok("consume __audit -e"), |log| log.lines().any(is_event))
        });
    }
}

#[test]
fn the_quotas_of_the_user_apply() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().secured().topic("t").broker();
    broker.ok("user create shop");
    broker.ok("access allow shop produce t");
    broker.ok("user alter shop --request-quota 1 --connection-quota 1");
    let sender = Sender::new(Client::anonymous(&broker), &broker);
    let request = sender.signed("github", SECRET, 0, "1").head("POST", "/v1/webhooks/github", 1) + "1";
    let mut connection = BufReader::new(sender.0.connect());
    let start = now();
    for _ in 0..4 {
        exchange(&mut connection, &request).assert(200, "offset");
    }
    // A busy machine can only make it later.
    assert!(now() - start >= 2, "after the burst, each delivery waits for a second");
    sender.deliver("github", SECRET, "2").assert(429, "quota of connections");
}

#[test]
fn an_event_that_cannot_be_stored_fails_and_is_reported_until_one_succeeds() {
    let secrets = Secrets::new(SECRET);
    let broker = secrets.fixture().broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    wait_for_warning(&broker, "webhook-failing", Some("does not exist"));
    sender.deliver("github", OTHER_SECRET, EVENT).assert(401, "does not match");
    sender.deliver("github", SECRET, EVENT).assert(404, "UNKNOWN_TOPIC");
    broker.input(r#"{"type": "object", "required": ["id"]}"#).ok("schema register t-value - --type json");
    broker.ok(
        "topic create t -c max.message.bytes=2000 -c schema.validation.value=full -c schema.encoding=json",
    );

    sender.deliver("github", SECRET, &" ".repeat(2001)).assert(400, "max.message.bytes");
    sender.deliver("stripe", SECRET, r#"{"id": 7}"#).assert(400, "JSON field");
    let signed = sender.signed("github", SECRET, 0, EVENT);
    post(&signed.with("x-github-delivery", &"x".repeat(257)), "github", EVENT)
        .assert(400, "x-github-delivery");
    post(&signed.with("content-encoding", "gzip"), "github", EVENT).assert(400, "compressed");
    sender.deliver("github", SECRET, "{}").assert(400, "SCHEMA_VIOLATION");
    // A stranger neither clears the warning nor replaces it.
    sender.deliver("github", OTHER_SECRET, EVENT).assert(401, "does not match");
    wait_for_warning(&broker, "webhook-failing", Some("SCHEMA_VIOLATION"));
    assert_eq!(broker.ok("consume t -e"), "");

    sender.deliver("github", SECRET, EVENT).assert(200, "offset");
    wait_for_warning(&broker, "webhook-failing", None);
    wait_for_metric(&broker, &deliveries("OK"), Some(1.0));
    sender.deliver("github", SECRET, "{}").assert(200, "duplicate");
    assert_eq!(broker.ok("consume t -e -f %v"), EVENT);
}

#[test]
fn large_unverified_bodies_share_a_budget_and_do_not_keep_small_events_out() {
    let secrets = Secrets::new(SECRET);
    let broker =
        secrets.fixture().setting("memory_bytes=256MiB").topic("t -c max.message.bytes=16MiB").broker();
    let sender = Sender::new(Client::of(&broker), &broker);
    let stranger = sender.signed("github", OTHER_SECRET, 0, "").with("expect", "100-continue");
    let mut stalled = BufReader::new(stranger.connect());
    assert_eq!(exchange(&mut stalled, &stranger.head("POST", "/v1/webhooks/github", 13 << 20)).status, 100);

    let large = " ".repeat(100_000);
    sender.deliver("github", SECRET, &large).assert(429, "not verified yet");
    sender.deliver("github", SECRET, EVENT).assert(200, "offset");
    drop(stalled);
    wait::until("the memory is free", || wait::equal(sender.deliver("github", SECRET, &large).status, 200));
}

#[test]
fn a_check_of_the_configuration_finds_each_mistake_and_shows_no_secret() {
    let secrets = Secrets::new(SECRET);
    let file = secrets.0.path().join("broker.toml");
    fs::write(&file, "[webhook.shop]\nscheme = 'standard'\nsecrets_file = 'secrets'\ntopic = 'orders'\n")
        .unwrap();
    let cli = Cli::offline().in_directory(secrets.0.path());
    let shown = cli.ok("serve --check -c broker.toml");
    assert!(shown.contains("webhook.shop.topic") && !shown.contains(SECRET), "{shown}");
    let assert_fails = |arguments: &str, words: &str| {
        let error = cli.fails(("serve --check -c broker.toml", arguments), 1);
        assert!(error.contains(words) && !error.contains(SECRET) && !error.contains("hunter2"), "{error}");
    };
    for (setting, words) in [
        ("webhook.shop.scheme=paypal", "stripe, github, shopify, standard"),
        ("webhook.shop.secrets_file=absent", "cannot read"),
        (&format!("webhook.shop.secrets_file={SECRET}"), "save it in a file"),
        (&format!("webhook.shop.secret={SECRET}"), "unknown setting"),
        ("webhooks.shop.topic=t", "webhook.NAME.topic"),
        ("webhook.shop.topic=a/b", "topic name"),
        ("webhook.a.b.topic=t", "name of an endpoint"),
        ("webhook.other.topic=t", "webhook.other.scheme is not set"),
    ] {
        assert_fails(&format!("--set {setting}"), words);
    }
    for (text, words) in [
        ("whsec_hunter2!", "Base64"),
        ("whsec_c2hvcnQ=", "fewer than 16"),
        (&format!("{SECRET}\n").repeat(9), "more than 8"),
    ] {
        secrets.replace(text);
        assert_fails("", words);
    }
    cli.ok("security init");
    assert_fails("", "webhook.shop.user is not set");
}
