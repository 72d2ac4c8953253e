//! `POST` and `GET /v1/topics/TOPIC/records`.

use std::io::{BufReader, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use caudal_client::NewRecord;
use caudal_harness::{Broker, Fixture, wait};
use caudal_proto::batch::Codec;
use caudal_tests::api::Stage;
use caudal_tests::batches::batch;
use caudal_tests::console::{Client, Response};
use caudal_tests::http::{raw, scrape, status};
use caudal_tests::{pubsub, sdk};
use serde_json::{Value, json};

const JSON: &str = "Content-Type: application/json\r\n";
const LINES: &str = "Content-Type: application/x-ndjson\r\n";
const TEXT: &str = "Content-Type: text/plain\r\n";

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;

/// `target` is the topic and the query. Without a body, it is a GET.
fn request(target: &str, headers: &str, body: Option<&str>) -> String {
    let (topic, query) = target.split_once('?').unwrap_or((target, ""));
    let (method, body) = body.map_or(("GET", ""), |body| ("POST", body));
    let host = if headers.contains("Host:") { "" } else { "Host: localhost\r\n" };
    format!(
        "{method} /v1/topics/{topic}/records?{query} HTTP/1.1\r\n{host}Connection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

fn call(broker: &Broker, target: &str, headers: &str, body: Option<&str>) -> (u16, String) {
    let response = raw(broker.address(), request(target, headers, body).as_bytes());
    (status(&response), response.split_once("\r\n\r\n").unwrap().1.to_owned())
}

#[track_caller]
fn ok(broker: &Broker, target: &str, body: Option<&str>) -> Value {
    let (status, text) = call(broker, target, JSON, body);
    assert_eq!(status, 200, "{text}");
    serde_json::from_str(&text).unwrap()
}

fn column(page: &Value, name: &str) -> Value {
    page["records"].as_array().unwrap().iter().map(|record| record[name].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_keep_their_bytes_and_are_read_back_in_pages_without_aborted_records() {
    let broker = Fixture::new().topic("t").topic("wide -p 8").broker();
    let exact = r#"{"z": 0.10000000000000000001, "a": 12345678901234567890123}"#;
    assert_eq!(ok(&broker, "t?key=k%201", Some(exact)), json!({"records": [{"partition": 0, "offset": 0}]}));
    assert_eq!(
        column(&ok(&broker, "t?key_field=id", Some(r#"[{"id": 1}, {"id": "b"}]"#)), "offset"),
        json!([1, 2])
    );
    assert_eq!(call(&broker, "t", &format!("{LINES}Idempotency-Key: r-7\r\n"), Some("[3]\r\n\n4")).0, 200);
    let expected = format!(
        "k 1|{exact}|\n1|{{\"id\": 1}}|\nb|{{\"id\": \"b\"}}|\n|[3]|idempotency-key=r-7;__id=r-7#0;\n|4|idempotency-key=r-7;__id=r-7#1;\n"
    );
    assert_eq!(broker.ok(("consume t -e -f", [r"%k|%v|%h{%k=%v;}\n"])), expected);

    let mut producer = sdk::connect(&broker).await.transactional_producer("x").build().await.unwrap();
    producer.begin().unwrap();
    producer.send(NewRecord::to("t").value("aborted")).await.unwrap();
    producer.flush().await.unwrap();
    assert_eq!(ok(&broker, "t?offset=end", None)["next_offset"], 5, "before the open transaction");
    producer.abort().await.unwrap();
    broker.input("74657874\nff\n").ok(r"produce t -f %v{hex}\n");

    assert!(
        call(&broker, "t?limit=1", "", None)
            .1
            .contains(&format!(r#""value":{exact},"value_encoding":"json""#))
    );
    let (mut offset, mut values) = (json!(1), Vec::new());
    while values.len() < 6 {
        let page = ok(&broker, &format!("t?offset={offset}&limit=2&wait=20s"), None);
        values.extend(
            page["records"].as_array().unwrap().iter().map(|it| json!([it["value"], it["value_encoding"]])),
        );
        offset = page["next_offset"].clone();
    }
    assert_eq!(json!(values[2..]), json!([[[3], "json"], [4, "json"], ["text", null], ["/w==", "base64"]]));

    // A key has the same partition as with any other client.
    let partition = &ok(&broker, "wide?key=customer-7", Some("1"))["records"][0]["partition"];
    broker.input("2\n").ok("produce wide -k customer-7");
    assert_eq!(column(&ok(&broker, &format!("wide?partition={partition}"), None), "value"), json!([1, 2]));
}

/// Appends a batch to the topic `t`.
async fn append(stage: &Stage, values: &[String], codec: Codec) {
    let values: Vec<&[u8]> = values.iter().map(String::as_bytes).collect();
    stage.api.send_batch("t", 0, batch(&values, codec)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_are_full_whatever_the_size_and_the_codec_of_the_batches() {
    let stage = Stage::of(Fixture::new().topic("t")).await;
    // The large records need more than the first fetch of a page.
    let padding = |number| if (20..30).contains(&number) { 20_000 } else { 1 };
    let values: Vec<String> =
        (0..60).map(|number| format!("{number}{}", "x".repeat(padding(number)))).collect();
    for (chunk, codec) in values[..20].chunks(4).zip(Codec::ALL) {
        append(&stage, chunk, codec).await;
    }
    for chunk in values[20..30].chunks(1) {
        append(&stage, chunk, Codec::None).await;
    }
    append(&stage, &values[30..], Codec::Zstd).await;

    for offset in (0..60).step_by(3) {
        let page = ok(&stage.broker, &format!("t?offset={offset}&limit=7"), None);
        let end = (offset + 7).min(60);
        assert_eq!(column(&page, "value"), json!(values[offset..end]));
        assert_eq!([&page["next_offset"], &page["end_offset"]], [end, 60]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cached_batch_is_not_returned_after_a_trim_or_from_a_recreated_topic() {
    let stage = Stage::new().await;
    for letter in ["a", "b"] {
        stage.api.create("t", 1, &[]).await;
        append(&stage, &vec![letter.to_owned(); 9], Codec::Zstd).await;
        assert_eq!(column(&ok(&stage.broker, "t?offset=1&limit=1", None), "value"), json!([letter]));

        stage.broker.ok("topic trim t -p 0 --before-offset 5 --yes");
        assert_eq!(column(&ok(&stage.broker, "t?limit=1", None), "offset"), json!([5]));
        let (_, trimmed) = call(&stage.broker, "t?offset=1&limit=1", "", None);
        assert!(trimmed.contains("OFFSET_OUT_OF_RANGE"), "{trimmed}");
        stage.broker.ok("topic delete t --yes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_small_page_fetches_few_batches() {
    let stage = Stage::of(Fixture::new().topic("t")).await;
    for _ in 0..5 {
        append(&stage, &["x".repeat(2000)], Codec::None).await;
    }

    ok(&stage.broker, "t?limit=1", None);
    assert_eq!(scrape(&stage.broker)[r#"caudal_topic_fetched_records_total{topic="t"}"#], 1.0);
}

#[test]
fn an_invalid_request_gets_a_client_error_and_writes_nothing() {
    let broker = Fixture::new()
        .topic("t -p 2 -c max.message.bytes=2000")
        .topic("latest -c cleanup.policy=compact")
        .broker();
    let (large, huge) = (format!("[1, \"{}\"]", "x".repeat(3000)), format!("[1{}]", " ".repeat(16 << 20)));
    let (shared_key, many) = (format!("t?key={}", "k".repeat(1000)), "0\n".repeat(70_000));
    let (origin, rebound) =
        (format!("{JSON}Origin: https://site.example\r\n"), format!("{JSON}Host: site.example\r\n"));
    for (target, headers, body, expected, words) in [
        ("t", JSON, Some("[1, {"), 400, "not JSON"),
        ("t", LINES, Some("1\n{\n"), 400, "line 2"),
        ("t", JSON, Some(&*large), 400, "records[1]"),
        ("t", JSON, Some(&*huge), 400, "exceeds the limit"),
        ("t?key_field=id", JSON, Some(r#"[{"id": 1}, {}]"#), 400, "records[1]"),
        (&shared_key, LINES, Some(&*many), 400, "several requests"),
        ("t", LINES, Some("{}{}"), 400, "--data-binary"),
        ("t?headers=x-event,Authorization", JSON, Some("1"), 400, "never stored"),
        ("t?headers=x-gitlab-token", JSON, Some("1"), 400, "never stored"),
        ("t?keyfield=id", JSON, Some("1"), 400, "key_field"),
        ("t?partition=2", JSON, Some("1"), 404, "partition"),
        ("latest", JSON, Some("1"), 400, "compacted"),
        ("absent", JSON, Some("1"), 404, "absent"),
        ("__groups", JSON, Some("1"), 403, "internal"),
        ("t", "Content-Type: text/plain\r\n", Some("1"), 400, "parameter raw"),
        ("t", &origin, Some("1"), 403, "browsers"),
        ("t", &rebound, Some("1"), 403, "http.hosts"),
        ("t?partition=0", "Sec-Fetch-Site: cross-site\r\n", None, 403, "browsers"),
        ("t", "", None, 400, "2 partitions"),
        ("t?partition=0&offset=9", "", None, 400, "OFFSET_OUT_OF_RANGE"),
        ("t?partition=0&wait=1h", "", None, 400, "25s"),
    ] {
        let (status, text) = call(&broker, target, headers, body);
        assert!(status == expected && text.contains(words), "{target} {headers}: {status} {text}");
    }
    assert_eq!(broker.ok("consume t latest -e"), "");
}

/// Each record of the topic `t` as `KEY|VALUE|HEADERS`.
fn stored(broker: &Broker) -> Vec<String> {
    let text = broker.ok(("consume t -e -f", ["%k|%v|%h{%k=%v;}~"]));
    text.split_terminator('~').map(str::to_owned).collect()
}

#[test]
fn event_trace_and_listed_headers_are_kept_and_credentials_are_not() {
    let broker = Fixture::new().topic("t").broker();
    let others = "Authorization: Basic c2VjcmV0\r\nCookie: a=b\r\nX-Api-Key: secret\r\nX-Other: 1\r\n";
    let event = "Ce-Specversion: 1.0\r\nce-subject: Jos%C3%A9\r\n";
    for (target, headers, body) in [
        (
            "t?headers=X-GitHub-Event,absent",
            format!("{JSON}X-GitHub-Event: push\r\ntraceparent: 00-1\r\n"),
            "[1,2]",
        ),
        ("t", format!("{event}{JSON}"), "[3,4]"),
        ("t", event.to_owned(), ""),
        ("t", "Content-Type: application/cloudevents+json; charset=utf-8\r\n".to_owned(), "{}"),
        ("t", "Content-Type: application/cloudevents-batch+json\r\n".to_owned(), "[{}]"),
    ] {
        assert_eq!(call(&broker, target, &(headers + others), Some(body)).0, 200, "{body}");
    }
    let expected = [
        "|1|x-github-event=push;traceparent=00-1;",
        "|2|x-github-event=push;traceparent=00-1;",
        "|[3,4]|ce_specversion=1.0;ce_subject=José;content-type=application/json;",
        "||ce_specversion=1.0;ce_subject=José;",
        "|{}|content-type=application/cloudevents+json; charset=utf-8;",
        "|{}|content-type=application/cloudevents+json;",
    ];
    assert_eq!(stored(&broker), expected);
}

#[test]
fn an_envelope_of_the_rest_proxy_is_rejected_with_the_equivalent_request() {
    let broker = Fixture::new().topic("t").broker();
    let envelope = r#"{"records": [{"key": "a", "value": {"n": 1}}]}"#;
    for subtype in ["vnd.kafka.json.v2+json", "VND.Kafka.binary.v1+json; charset=utf-8", "vnd.kafka+json"] {
        let header = format!("Content-Type: application/{subtype}\r\n");
        let (status, text) = call(&broker, "t", &header, Some(envelope));

        assert_eq!(status, 400, "{subtype}: {text}");
        assert!(text.contains("REST Proxy") && text.contains("/v1/topics/t/records?key=KEY"), "{text}");
    }

    // The equivalent request, and a sender that wants the envelope stored.
    ok(&broker, "t?key=a", Some(r#"[{"n": 1}]"#));
    let header = "Content-Type: application/vnd.kafka.v2+json\r\n";
    assert_eq!(call(&broker, "t?raw", header, Some(envelope)).0, 200);

    let raw = format!("|{envelope}|content-type=application/vnd.kafka.v2+json;");
    assert_eq!(stored(&broker), [r#"a|{"n": 1}|"#, &raw]);
}

#[test]
fn any_media_type_with_the_json_suffix_is_json() {
    let broker = Fixture::new().topic("t").broker();
    for (media_type, body, expected) in [
        ("application/geo+json", "[1,2]", 200),
        ("Model/GLTF+JSON; charset=utf-8", "3", 200),
        ("application/geo+json", "{", 400),
        ("application/geo+json-seq", "4", 400),
        ("text/plain; a=b+json", "5", 400),
        ("text/plain,a+json", "6", 400),
    ] {
        let header = format!("Content-Type: {media_type}\r\n");
        assert_eq!(call(&broker, "t", &header, Some(body)).0, expected, "{media_type}");
    }
    assert_eq!(stored(&broker), ["|1|", "|2|", "|3|"]);
}

#[test]
fn a_raw_body_is_one_record_unless_a_browser_may_have_sent_it() {
    let broker = Fixture::new().topic("t").broker();
    for sign in
        ["Origin: null", "Referer: http://site.example/", "Sec-Fetch-Dest: empty", "User-Agent: Mozilla/5.0"]
    {
        for content_type in [TEXT, "Content-Type: application/x-www-form-urlencoded\r\n", ""] {
            let (status, text) = call(&broker, "t?raw", &format!("{content_type}{sign}\r\n"), Some("forged"));
            assert!(status == 403 && text.contains("browsers"), "{sign}: {text}");
        }
    }
    for (target, headers, body) in [
        ("t?raw", JSON, " [1, 2]\n"),
        ("t?raw&key_field=id", "", r#"{"id": 7} "#),
        // What `fetch` sends in Node.js.
        ("t?raw=true&key=k", &format!("{TEXT}Sec-Fetch-Mode: cors\r\nUser-Agent: node\r\n"), "a=1&b=%20"),
        // PowerShell calls itself Mozilla.
        ("t", &format!("{JSON}User-Agent: Mozilla/5.0\r\n"), "3"),
    ] {
        assert_eq!(call(&broker, target, headers, Some(body)).0, 200, "{target}");
    }
    let expected = [
        "| [1, 2]\n|content-type=application/json;",
        r#"7|{"id": 7} |"#,
        "k|a=1&b=%20|content-type=text/plain;",
        "|3|",
    ];
    assert_eq!(stored(&broker), expected);
}

#[test]
fn the_batch_of_a_log_shipper_is_stored_in_order_however_many_lines_it_has() {
    let broker = Fixture::new().topic("t").broker();
    let lines: String = (0..50_000).map(|number| format!("{{\"log\":\"{number:0>100}\"}}\n")).collect();
    let compressed = pubsub::gzip(lines.as_bytes());
    let head = request("t", &format!("{LINES}Content-Encoding: gzip\r\n"), Some(""));
    let head = head.replace("Content-Length: 0", &format!("Content-Length: {}", compressed.len()));
    let response = raw(broker.address(), &[head.as_bytes(), &compressed].concat());
    let written: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    assert!(column(&written, "offset") == Value::from_iter(0..50_000));
    assert!(broker.ok("consume t -e") == lines);
}

#[test]
fn a_temporary_rejection_asks_for_a_retry_and_rejections_are_logged_with_their_topic() {
    let broker = Fixture::new().topic("logs").topic("migrating -c import.source=old").broker();
    for _ in 0..100 {
        assert_eq!(call(&broker, "logs?key=private", LINES, Some("{")).0, 400);
    }
    let response = raw(broker.address(), request("migrating", JSON, Some("1")).as_bytes());
    assert!(status(&response) == 503 && response.contains("retry-after: 1"), "{response}");
    let log = wait::until("both topics are logged", || wait::contains(broker.log(), "status=503"));
    let lines: Vec<_> = log.lines().filter(|line| line.contains("to write records failed")).collect();
    assert!(lines.len() < 50 && !log.contains("private"), "{log}");
    assert!(
        lines[0].contains(r#"topic="logs" status=400"#) && lines[0].contains("line 1 is not JSON"),
        "{log}"
    );
    assert!(lines[lines.len() - 1].contains("migrating"), "{log}");
}

#[test]
fn only_a_program_that_posts_records_over_tls_is_asked_for_a_password() {
    let broker = Fixture::new().secured().topic("t").broker();
    let mut program = Client::anonymous(&broker).with("content-type", "application/json");
    program.address = broker.address().parse().unwrap();
    let path = "/v1/topics/t/records";
    let challenge = |response: Response| {
        assert_eq!(response.status, 401);
        response.header("www-authenticate").split(' ').next().unwrap().to_owned()
    };
    assert_eq!(challenge(program.send("POST", path, "1")), "Basic");
    assert_eq!(challenge(program.get(path)), "Bearer");
    assert_eq!(challenge(program.send("POST", "/v1/projects/p/topics/t:publish", "{}")), "Bearer");
    for (name, value) in [("user-agent", "Mozilla/5.0"), ("referer", "https://site.example/")] {
        assert_eq!(challenge(program.with(name, value).send("POST", path, "1")), "Bearer");
    }
    let plaintext = raw(broker.address(), request("t", JSON, Some("1")).as_bytes());
    assert!(status(&plaintext) == 401 && !plaintext.contains("Basic realm"), "{plaintext}");
}

#[test]
fn documents_are_encoded_with_the_topics_subjects_and_validated() {
    let bound = "bare -c schema.subject=shared";
    let broker =
        Fixture::new().topic("t").topic(bound).topic("checked -c schema.validation.value=full").broker();
    assert_eq!(
        call(&broker, "bare", JSON, Some(r#"{"id": 1}"#)).0,
        404,
        "without its subject, JSON would be wrong"
    );
    assert_eq!(call(&broker, "checked", JSON, Some("1")).0, 400);
    ok(&broker, "t", Some(r#"{"id": 0}"#));
    for (subject, schema) in [("t-value", ORDER), ("t-key", r#""long""#), ("shared", ORDER)] {
        broker.input(schema).ok(["schema", "register", subject, "-"]);
    }
    let (status, text) = call(&broker, "t", JSON, Some(r#"[{"id": 1}, {"id": "x"}]"#));
    assert!(status == 400 && text.contains("records[1]") && text.contains("t-value@1"), "{text}");
    ok(&broker, "t?key_field=id", Some(r#"{"id": 21}"#));
    ok(&broker, "bare", Some(r#"{"id": 21}"#));
    assert_eq!(broker.ok(("consume t -o 1 -e -f", ["%k{hex} %v{hex}"])), "00000000022a 00000000012a");
    assert_eq!(broker.ok("consume bare -e -f %v{hex}"), "2a");
    assert_eq!(call(&broker, "checked?raw", TEXT, Some("1")).0, 400, "raw bodies are validated");

    broker.input("000000007b00\n").ok(r"produce t -f %v{hex}\n");
    let page = ok(&broker, "t?offset=1", None);
    assert_eq!([&page["records"][0]["key"], &page["records"][0]["value"]], [&json!(21), &json!({"id": 21})]);
    assert_eq!(page["decode_errors"][0]["offset"], 2, "{page}");
    assert_eq!(column(&ok(&broker, "bare", None), "value"), json!([{"id": 21}]));

    // The data of an event is encoded, and is then no longer of the request's type. A raw body is never encoded.
    assert_eq!(
        call(&broker, "bare", &format!("{JSON}ce-specversion: 1.0\r\n"), Some(r#"{"id": 21}"#)).0,
        200
    );
    assert_eq!(call(&broker, "bare?raw", "", Some("*")).0, 200);
    assert_eq!(broker.ok(("consume bare -o 1 -e -f", ["%v{hex} %h{%k};"])), "2a ce_specversion;2a ;");
}

#[test]
fn a_secured_broker_requires_a_login_and_the_permission() {
    let broker = Fixture::new().secured().topic("t").topic("other").broker();
    broker.input("secret-password").ok("user create shop --password-stdin");
    broker.ok("access allow shop produce t");
    let mut client = Client::anonymous(&broker);
    client.address = broker.address().parse().unwrap();
    let send = |target: &str, password: &str, body| -> Response {
        let login =
            format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(format!("shop:{password}")));
        let mut connection = client.connect();
        let headers = if password.is_empty() { JSON.to_owned() } else { login + JSON };
        connection.write_all(request(target, &headers, body).as_bytes()).unwrap();
        Response::read(&mut BufReader::new(connection))
    };
    send("t", "secret-password", Some("1")).assert(200, "offset");
    send("t", "", Some("2")).assert(401, "UNAUTHENTICATED");
    send("other", "secret-password", Some("3")).assert(403, "NOT_ALLOWED");
    send("absent", "secret-password", Some("4")).assert(403, "NOT_ALLOWED");
    send("t", "secret-password", None).assert(403, "NOT_ALLOWED");
    send("t", "wrong", Some("5")).assert(401, "UNAUTHENTICATED");
    assert_eq!(broker.ok("consume t other -e"), "1\n");
}
