//! `produce` and `consume`.

use std::io::Write;

use caudal_harness::{Fixture, Process};

#[test]
fn records_come_back_as_they_were_written() {
    let broker = Fixture::new().topic("t -p 3").broker();
    let printed = broker
        .input("a\tone\n\ttwo\nb\t\n")
        .ok((r"produce t -f %k\t%v\n -H lang=en -p 1 --print", [r"%k@%p:%o %V\n"]));
    assert_eq!(printed, "a@1:0 3\n@1:1 3\nb@1:2 0\n");
    let back = broker.ok(("consume t -e -f", [r"%t[%p]@%o %k=%v %h{%k:%v}\n"]));
    assert_eq!(back, "t[1]@0 a=one lang:en\nt[1]@1 =two lang:en\nt[1]@2 b= lang:en\n");
}

#[test]
fn what_an_editor_adds_to_a_file_is_named_and_utf_16_is_not_written() {
    let broker = Fixture::new().topic("t").broker();
    let ran = broker.input(b"\xef\xbb\xbfone\r\ntwo\r\n").run("produce t");
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let warnings = ran.stderr.lines().filter(|line| line.starts_with("warning: ")).count();
    assert_eq!(warnings, 2, "{}", ran.stderr);
    assert!(ran.stderr.contains("byte order mark") && ran.stderr.contains(r"-f '%v\r\n'"), "{}", ran.stderr);
    assert_eq!(broker.ok("consume t -e"), "\u{feff}one\r\ntwo\r\n", "records are the input's bytes");
    let ran = broker.input("three\r\n").run(r"produce t -f %v\r\n");
    assert!(ran.code == 0 && !ran.stderr.contains("warning"), "{}", ran.stderr);

    let in_utf16: Vec<u8> = "\u{feff}four\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let ran = broker.input(&in_utf16).run("produce t");
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    assert!(ran.stderr.contains("iconv -f UTF-16 -t UTF-8"), "{}", ran.stderr);
    assert_eq!(broker.ok("consume t -o 2 -e"), "three\n", "nothing was written");
    broker.input(b"\x02\xff\xfe").ok("produce t -f %V{byte}%v");

    let error = broker.input("a:1\nno key\nb:2\n").fails(r"produce t -f %k:%v\n", 4);
    assert!(error.contains("input line 2: the line has no key delimiter"), "{error}");
    assert_eq!(broker.ok("consume t -o -1 -e -f %k=%v;"), "a=1;");
    broker.input("610a62:1\n").ok(r"produce t -f %k{hex}:%v\n");

    broker.input("d:4\n\ne:5\n\n").ok(r"produce t -f %k:%v\n");
    assert_eq!(broker.ok("consume t -o -2 -e -f %k=%v;"), "d=4;e=5;");
}

#[test]
fn null_empty_and_binary_are_told_apart_in_json() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("text\n").ok("produce t");
    broker.input("k \n").ok(("produce t -f", [r"%k %v\n", "--tombstone"]));
    broker.input(b"\x02\xff\xfe").ok(("produce t -f %V{byte}%v -z zstd -k", [""]));
    let lines = broker.ok("consume t -e -f json");
    let records: Vec<serde_json::Value> =
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(records.len(), 3);
    assert_eq!((&records[0]["key"], &records[0]["value"]), (&serde_json::Value::Null, &"text".into()));
    assert_eq!((&records[1]["key"], &records[1]["value"]), (&"k".into(), &serde_json::Value::Null));
    assert_eq!((&records[2]["key"], &records[2]["value"]), (&"".into(), &"//4=".into()));
    assert_eq!(records[2]["value_encoding"], "base64");
    assert!(records[0].get("value_encoding").is_none() && records[2]["timestamp"].as_i64() > Some(0));
}

#[test]
fn json_values_are_embedded_on_request_and_no_other_value_breaks_its_line() {
    let broker = Fixture::new().topic("t").broker();
    // Each value, as `-f json` prints it, and its embedded form if it has one.
    let values = [
        (r#""{\"id\":9007199254740993,\"n\":1.10}""#, Some(r#"{"id":9007199254740993,"n":1.10}"#)),
        (r#""{\r\n\"a\":\"\\n\"\n}\n""#, Some(r#"{  "a":"\n" }"#)),
        (r#""null""#, Some("null")),
        ("null", None),
        (r#""""#, None),
        (r#""{\"id\":""#, None),
        (r#""1,\"offset\":7""#, None),
        (r#""{}\n{}""#, None),
        (r#""\"\\ud800\"""#, None),
        (r#""//4=","value_encoding":"base64""#, None),
    ];
    let mut quoted = String::new();
    let mut embedded = String::new();
    for (offset, (text, json)) in values.into_iter().enumerate() {
        let start = format!(r#"{{"topic":"t","partition":0,"offset":{offset},"timestamp":1,"key":"17""#);
        let line = |value: &str| format!("{start},\"value\":{value},\"headers\":[]}}\n");
        quoted += &line(text);
        embedded += &line(&json.map_or(text.to_owned(), |json| format!(r#"{json},"value_encoding":"json""#)));
    }
    broker.input(&quoted).ok("produce t -f json");

    assert_eq!(broker.ok("consume t -e -f json"), quoted);
    assert_eq!(broker.ok("consume t -e --embed-json"), embedded);
    assert_eq!(broker.ok("consume t -e -f json --embed-json"), embedded);
    assert!(broker.fails("consume t -e -f %v --embed-json", 2).contains("omit --format"));
}

#[test]
fn decoded_and_embedded_values_look_alike() {
    let broker = Fixture::new().topic("t").broker();
    let schema = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}"#;
    broker.input(schema).ok("schema register t-value -");
    broker.input("{\"id\":1}\n").ok("produce t --encode");
    broker.input("{\"id\":1}\n").ok("produce t");

    let lines = broker.ok("consume t -e --decode --embed-json");
    assert_eq!(lines.matches(r#""value":{"id":1},"value_encoding":"json""#).count(), 2, "{lines}");
}

#[test]
fn produce_reads_the_json_that_consume_prints() {
    let broker = Fixture::new().topic("source -p 3").topic("copy").broker();
    let binary = r#""key":"/w==","key_encoding":"base64","value":"//4=","value_encoding":"base64""#;
    let headers = r#"[{"key":"h","value":"/g==","value_encoding":"base64"},{"key":"h","value":null},{"key":"e","value":""}]"#;
    let records = [
        format!(r#""timestamp":1000,{binary},"headers":{headers}"#),
        r#""timestamp":2000,"key":"k","value":null,"headers":[]"#.to_owned(),
        r#""timestamp":3000,"key":null,"value":"","headers":[]"#.to_owned(),
        r#""timestamp":4000,"key":"","value":"é\n\u0000","headers":[]"#.to_owned(),
    ];
    let mut input = String::new();
    let mut expected = String::new();
    for (offset, fields) in records.iter().enumerate() {
        input += &format!("{{{fields}}}\r\n\n");
        expected += &format!("{{\"topic\":\"copy\",\"partition\":0,\"offset\":{offset},{fields}}}\n");
    }
    let output = broker.input(input).run("produce source -p 2 -f json");
    assert!(output.code == 0 && !output.stderr.contains("warning"), "{output:?}");
    assert_eq!(broker.ok("consume source -n 1 -f %k{hex},%v{hex},%h{%v{hex};}"), "ff,fffe,fe;;;");
    broker.input(broker.ok("consume source -e -f json")).ok("produce copy -f json --atomic");
    assert_eq!(broker.ok("consume copy -e -f json"), expected);

    // An object without a value must not delete its key.
    let input = "{\"value\":\"before\"}\n{\"key\":\"k\"}\n{\"value\":\"after\"}\n";
    let error = broker.input(input).fails("produce source -p 0 -f json", 4);
    assert!(error.contains("input line 2: missing field `value`"), "{error}");
    assert_eq!(broker.ok("consume source -p 0 -e"), "before\n");
    broker.fails("produce copy -f json -k k", 2);
}

#[test]
fn decoded_json_is_encoded_again_and_an_empty_value_is_not_skipped() {
    let broker = Fixture::new().topic("source copy").broker();
    let schema = r#"{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}"#;
    broker.input(schema).ok("schema register source-value -");
    broker.input(schema).ok("schema register copy-value -");
    broker.input("{\"id\": 9007199254740993}\n").ok("produce source --encode");
    broker.input(broker.ok("consume source -e -f json --decode")).ok("produce copy -f json --encode");
    assert_eq!(broker.ok("consume copy -e -f %v{hex}"), broker.ok("consume source -e -f %v{hex}"));
    assert!(
        broker.input("{\"value\":\"\"}\n").fails("produce copy -f json --encode", 1).contains("input line 1")
    );
}

#[test]
fn a_range_with_swapped_times_causes_a_warning() {
    let broker = Fixture::new().topic("t").broker();

    for (range, warns) in [("@-1h:@-2h", true), ("@-2h:@-1h", false), ("@-1h:@-1h", false)] {
        let output = broker.run(format!("consume t -o {range}"));
        assert_eq!((output.code, output.stderr.contains("ends before it begins")), (0, warns), "{output:?}");
    }
}

#[test]
fn a_format_without_a_field_consumes_nothing() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("a\n").ok("produce t");
    broker.ok("queue create q --topic t --from start");

    for arguments in ["t -f JSON", r"t -f json\n", "t -g g -f JSON", "t -g g -f x", "--queue q -f %i."] {
        assert!(broker.fails(format!("consume -e {arguments}"), 2).contains("has no field"), "{arguments}");
    }
    for (arguments, printed) in [("t -f x", "x"), ("t -g g -f at%o", "at0"), ("--queue q", "a\n")] {
        assert_eq!(broker.ok(format!("consume -e {arguments}")), printed);
    }
}

#[test]
fn a_group_stops_at_records_that_were_deleted_unread() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("a\nb\nc\nd\n").ok("produce t");
    assert_eq!(broker.ok("consume t -g g -n 1"), "a\n");
    broker.ok("topic trim t --before-offset 3 --yes");

    for _ in 0..2 {
        let error = broker.fails("consume t -g g -e", 1);
        assert!(error.contains("offsets 1 to 2 were deleted") && error.contains("--skip-deleted"), "{error}");
    }
    let skipped = broker.run("consume t -g g -e -q --skip-deleted");
    assert_eq!((skipped.code, skipped.stdout.as_str()), (0, "d\n"));
    assert!(skipped.stderr.contains("offsets 1 to 2 were deleted"), "{skipped:?}");
    assert_eq!(broker.ok("consume t -g new -e"), "d\n", "a new group has missed nothing");
}

#[test]
fn text_in_place_of_a_number_is_quoted_in_the_error() {
    let broker = Fixture::new().topic("t").broker();
    let error = broker.input("noon {}\n").fails(("produce t -f", [r"%d %v\n"]), 1);
    assert!(error.contains("input line 1: expected a digit but found \"n\""), "{error}");
}

#[test]
fn each_offset_reads_its_range() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("1000 a\n2000 b\n3000 c\n4000 d\n5000 e\n").ok(("produce t -f", [r"%d %v\n"]));
    for (arguments, expected) in [
        ("-e", "a b c d e"),
        ("-o end -e", ""),
        ("-o 2 -e", "c d e"),
        ("-o 5 -e", ""),
        ("-o -2 -e", "d e"),
        ("-o +3 -e", "d e"),
        ("-o 1:3", "b c"),
        ("-o 1:300 -e", "b c d e"),
        ("-o @3000 -e", "c d e"),
        ("-o @2000:@4000", "b c"),
        ("-o @1970-01-01T00:00:05Z:end", "e"),
        ("-o start -n 2", "a b"),
        ("-n 0", ""),
    ] {
        let read = broker.ok(("consume t", arguments));
        assert_eq!(read.split_whitespace().collect::<Vec<_>>().join(" "), expected, "{arguments:?}");
    }
    for beyond in ["-o 6 -e", "-o 6", "-o +6 -e", "-o 6:9 -e", "-o 6:9"] {
        let ran = broker.run(("consume t", beyond));
        assert_eq!((ran.code, ran.stdout.as_str()), (1, ""), "{beyond:?}: {}", ran.stderr);
        assert!(
            ran.stderr.contains("t:0")
                && ran.stderr.contains(
                    "offset 6 is out of range: the partition's first offset is 0, and its next offset is 5"
                ),
            "{}",
            ran.stderr
        );
    }
    broker.fails("consume t -p 7 -e", 1);
    broker.fails("consume t -o later", 2);
}

#[test]
fn several_topics_share_one_count() {
    let broker = Fixture::new().topic("a b").broker();
    broker.input("a 1\nb 2\na 3\nb 4\n").ok(("produce a -f", [r"%t %v\n"]));
    let all = broker.ok(r"consume a b -e -f %t%v\n");
    let mut lines: Vec<&str> = all.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["a1", "a3", "b2", "b4"]);
    assert_eq!(broker.ok("consume a b -n 3").lines().count(), 3);
    assert_eq!(broker.ok("consume a,b -e").lines().count(), 4, "as kcat and others take them");
    assert_eq!(broker.json("topic describe a,b")["topics"].as_array().unwrap().len(), 2);
}

#[test]
fn a_record_that_breaks_a_rule_is_named_and_the_others_are_written() {
    let broker = Fixture::new().topic("t -c max.message.bytes=2KiB").broker();
    let input = [b"one\n".to_vec(), vec![b'x'; 5000], b"\nthree\n".to_vec()].concat();
    let ran = broker.input(&input).run("produce t");
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("input line 2: 1 record of t"), "{}", ran.stderr);
    assert!(ran.stderr.contains("max.message.bytes=2048"), "{}", ran.stderr);
    assert_eq!(broker.ok("consume t -e"), "one\nthree\n");
}

#[test]
fn input_that_does_not_fit_names_its_line() {
    let broker = Fixture::new().topic("t").broker();
    let ran = broker.input("6f6b\nnope\n6f6b\n").run(r"produce t -f %v{hex}\n");
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("error: input line 2: "), "{}", ran.stderr);
    assert_eq!(broker.ok("consume t -e"), "ok\n");
}

#[test]
fn what_cannot_be_meant_is_wrong_usage() {
    let broker = Fixture::new().topic("t").broker();
    for arguments in [
        "produce t --acks none --print %v",
        r"produce t -k a -f %k:%v\n",
        "produce t --print %v --output json",
        "bench latency --rate max",
    ] {
        let ran = broker.run(arguments);
        assert_eq!((ran.code, ran.stderr.lines().count()), (2, 1), "{arguments:?}: {}", ran.stderr);
    }
    broker.fails("produce nowhere", 1);
}

#[test]
fn partitions_that_are_added_to_a_topic_are_read_too() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("old\n").ok("produce t");
    let reader = broker.spawn(("consume t -n 2 -f", [r"%p %v\n"]));
    let mut lines = reader.lines();
    assert_eq!(lines.next().as_deref(), Some("0 old"));
    broker.ok("topic add-partitions t -n 2");
    broker.input("new\n").ok("produce t -p 2");
    assert_eq!(lines.next().as_deref(), Some("2 new"));
}

#[test]
fn seconds_since_the_epoch_are_seconds() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("1700000000000 a\n1700000001000 b\n1700000002000 c\n").ok(("produce t -f", [r"%d %v\n"]));
    assert_eq!(broker.ok("consume t -e -o @1700000001"), "b\nc\n");
    let trimmed = broker.json("topic trim t --before-time 1700000001 --dry-run");
    assert_eq!(trimmed["partitions"][0]["log_start_after"], 1);
    broker.ok("consume t -e -g g");
    let moved = broker.json("group seek g --to @1700000001");
    assert_eq!(moved["partitions"][0]["after"], 1);
}

#[test]
fn a_topic_that_is_missing_can_be_created_by_what_is_said() {
    let broker = Fixture::new().broker();
    let ran = broker.input("hello\n").run("produce greetings");
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("`caudal topic create greetings`"), "{}", ran.stderr);
}

#[test]
fn a_record_that_is_dated_far_ahead_is_named_and_costs_only_itself() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("now\n").ok("produce t");
    let now: i64 = broker.ok("consume t -e -f %d").parse().unwrap();
    let lines = format!("{now} a\n{} b\n{now} c\n", now + 2 * 3_600_000);
    let ran = broker.input(&lines).run(("produce t -f", [r"%d %v\n"]));
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("input line 2: 1 record "), "{}", ran.stderr);
    assert_eq!(broker.ok("consume t -e"), "now\na\nc\n");
}

#[test]
fn a_limit_counts_what_is_sent_and_may_be_lowered_under_a_producer() {
    let broker = Fixture::new().topic("t").broker();
    let large = "{\"n\":1}".repeat(600_000);
    broker.input(&large).ok("produce t -z zstd");
    let writer = broker.spawn("produce t");
    let mut stdin = writer.stdin();
    stdin.write_all(b"first\n").unwrap();
    let read = broker.ok("consume t -n 2");
    assert!(read.starts_with(&large) && read.ends_with("\nfirst\n"), "{} bytes", read.len());
    // The producer still has the old limit.
    broker.ok("topic alter t --set max.message.bytes=1000");
    stdin.write_all(format!("{:0>100}\n", 7).repeat(500).as_bytes()).unwrap();
    drop(stdin);
    writer.finish().success().unwrap();
    assert_eq!(broker.ok("consume t -e -o 2").lines().count(), 500);
}

#[test]
fn a_running_producer_uses_added_partitions_and_a_raised_limit() {
    let broker = Fixture::new().topic("t -c max.message.bytes=1000").broker();
    for (change, line) in [
        ("topic add-partitions t -n 1", "1 b".to_owned()),
        ("topic alter t --set max.message.bytes=9000", format!("0 {:0>5000}", 7)),
    ] {
        let writer = broker.spawn(("produce t -f", [r"%p %v\n", "--print", r"%p %v\n"]));
        let (mut stdin, mut acknowledged) = (writer.stdin(), writer.lines());
        writeln!(stdin, "0 a").unwrap();
        assert_eq!(acknowledged.next().as_deref(), Some("0 a"));
        broker.ok(change);
        writeln!(stdin, "{line}").unwrap();
        drop(stdin);
        assert_eq!((writer.finish().code, acknowledged.next()), (0, Some(line)));
    }
    assert_eq!(broker.ok("consume t -p 0,1 -e").lines().count(), 4);
}

#[test]
fn input_that_cannot_be_read_is_told_with_its_cause() {
    let broker = Fixture::new().topic("t").broker();
    let directory = std::fs::File::open(broker.data()).unwrap();
    let ended = Process::spawn(broker.command("produce t").stdin(directory)).finish();
    assert!(ended.stderr.contains("Is a directory"), "{ended:?}");
}
