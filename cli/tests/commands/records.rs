//! `produce` and `consume`.

use std::io::Write;
use std::net::TcpListener;
use std::process::Stdio;

use crate::broker::{Broker, Lines};

#[test]
fn records_come_back_as_they_were_written() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t", "-p", "3"], b"");
    let printed = broker.ok(
        &["produce", "t", "-f", r"%k\t%v\n", "-H", "lang=en", "-p", "1", "--print", r"%k@%p:%o %V\n"],
        b"a\tone\n\ttwo\nb\t\n",
    );
    assert_eq!(printed, "a@1:0 3\n@1:1 3\nb@1:2 0\n");
    let back = broker.ok(&["consume", "t", "-e", "-f", r"%t[%p]@%o %k=%v %h{%k:%v}\n"], b"");
    assert_eq!(back, "t[1]@0 a=one lang:en\nt[1]@1 =two lang:en\nt[1]@2 b= lang:en\n");
}

#[test]
fn what_an_editor_adds_to_a_file_is_named_and_utf_16_is_not_written() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    let ran = broker.run(&["produce", "t"], b"\xef\xbb\xbfone\r\ntwo\r\n");
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    let warnings = ran.stderr.lines().filter(|line| line.starts_with("warning: ")).count();
    assert_eq!(warnings, 2, "{}", ran.stderr);
    assert!(ran.stderr.contains("byte order mark") && ran.stderr.contains(r"-f '%v\r\n'"), "{}", ran.stderr);
    assert_eq!(
        broker.ok(&["consume", "t", "-e"], b""),
        "\u{feff}one\r\ntwo\r\n",
        "records are the input's bytes"
    );
    let ran = broker.run(&["produce", "t", "-f", r"%v\r\n"], b"three\r\n");
    assert!(ran.code == 0 && !ran.stderr.contains("warning"), "{}", ran.stderr);

    let in_utf16: Vec<u8> = "\u{feff}four\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let ran = broker.run(&["produce", "t"], &in_utf16);
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    assert!(ran.stderr.contains("iconv -f UTF-16 -t UTF-8"), "{}", ran.stderr);
    assert_eq!(broker.ok(&["consume", "t", "-o", "2", "-e"], b""), "three\n", "nothing was written");
    broker.ok(&["produce", "t", "-f", "%V{byte}%v"], b"\x02\xff\xfe");

    let ran = broker.run(&["produce", "t", "-f", r"%k:%v\n"], b"a:1\nno key\nb:2\nnone\nc:3\n");
    let warnings: Vec<&str> = ran.stderr.lines().filter(|line| line.starts_with("warning: ")).collect();
    assert_eq!((ran.code, warnings.len()), (0, 1), "{}", ran.stderr);
    assert!(warnings[0].contains("input line 2 has no key delimiter"), "{}", ran.stderr);

    broker.ok(&["produce", "t", "-f", r"%k:%v\n"], b"d:4\n\ne:5\n\n");
    assert_eq!(broker.ok(&["consume", "t", "-o", "-2", "-e", "-f", "%k=%v;"], b""), "d=4;e=5;");
}

#[test]
fn null_empty_and_binary_are_told_apart_in_json() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    broker.ok(&["produce", "t"], b"text\n");
    broker.ok(&["produce", "t", "-f", r"%k %v\n", "--tombstone"], b"k \n");
    broker.ok(&["produce", "t", "-f", "%V{byte}%v", "-z", "zstd", "-k", ""], b"\x02\xff\xfe");
    let lines = broker.ok(&["consume", "t", "-e", "-f", "json"], b"");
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
fn each_offset_reads_its_range() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    broker.ok(&["produce", "t", "-f", r"%d %v\n"], b"1000 a\n2000 b\n3000 c\n4000 d\n5000 e\n");
    for (arguments, expected) in [
        (&["-e"][..], "a b c d e"),
        (&["-o", "end", "-e"], ""),
        (&["-o", "2", "-e"], "c d e"),
        (&["-o", "5", "-e"], ""),
        (&["-o", "-2", "-e"], "d e"),
        (&["-o", "+3", "-e"], "d e"),
        (&["-o", "1:3"], "b c"),
        (&["-o", "1:300", "-e"], "b c d e"),
        (&["-o", "@3000", "-e"], "c d e"),
        (&["-o", "@2000:@4000"], "b c"),
        (&["-o", "@1970-01-01T00:00:05Z:end"], "e"),
        (&["-o", "start", "-n", "2"], "a b"),
        (&["-n", "0"], ""),
    ] {
        let mut command = vec!["consume", "t"];
        command.extend(arguments);
        let read = broker.ok(&command, b"");
        assert_eq!(read.split_whitespace().collect::<Vec<_>>().join(" "), expected, "{arguments:?}");
    }
    for beyond in
        [&["-o", "6", "-e"][..], &["-o", "6"], &["-o", "+6", "-e"], &["-o", "6:9", "-e"], &["-o", "6:9"]]
    {
        let mut command = vec!["consume", "t"];
        command.extend(beyond);
        let ran = broker.run(&command, b"");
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
    assert_eq!(broker.run(&["consume", "t", "-p", "7", "-e"], b"").code, 1);
    assert_eq!(broker.run(&["consume", "t", "-o", "later"], b"").code, 2);
}

#[test]
fn several_topics_share_one_count() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "a", "b"], b"");
    broker.ok(&["produce", "a", "-f", r"%t %v\n"], b"a 1\nb 2\na 3\nb 4\n");
    let all = broker.ok(&["consume", "a", "b", "-e", "-f", r"%t%v\n"], b"");
    let mut lines: Vec<&str> = all.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["a1", "a3", "b2", "b4"]);
    assert_eq!(broker.ok(&["consume", "a", "b", "-n", "3"], b"").lines().count(), 3);
    assert_eq!(broker.ok(&["consume", "a,b", "-e"], b"").lines().count(), 4, "as kcat and others take them");
    assert_eq!(broker.json(&["topic", "describe", "a,b"])["topics"].as_array().unwrap().len(), 2);
}

#[test]
fn a_record_that_breaks_a_rule_is_named_and_the_others_are_written() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t", "-c", "max.message.bytes=2KiB"], b"");
    let input = [b"one\n".to_vec(), vec![b'x'; 5000], b"\nthree\n".to_vec()].concat();
    let ran = broker.run(&["produce", "t"], &input);
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("input line 2: 1 record of t"), "{}", ran.stderr);
    assert!(ran.stderr.contains("max.message.bytes=2048"), "{}", ran.stderr);
    assert_eq!(broker.ok(&["consume", "t", "-e"], b""), "one\nthree\n");
}

#[test]
fn input_that_does_not_fit_names_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    let ran = broker.run(&["produce", "t", "-f", r"%v{hex}\n"], b"6f6b\nnope\n6f6b\n");
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("error: input line 2: "), "{}", ran.stderr);
    assert_eq!(broker.ok(&["consume", "t", "-e"], b""), "ok\n");
}

#[test]
fn what_cannot_be_meant_is_wrong_usage() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    for arguments in [
        &["produce", "t", "--acks", "none", "--print", "%v"][..],
        &["produce", "t", "-k", "a", "-f", r"%k %v\n"],
        &["produce", "t", "--print", "%v", "--output", "json"],
        &["bench", "latency", "--rate", "max"],
    ] {
        let ran = broker.run(arguments, b"");
        assert_eq!((ran.code, ran.stderr.lines().count()), (2, 1), "{arguments:?}: {}", ran.stderr);
    }
    assert_eq!(broker.run(&["produce", "nowhere"], b"").code, 1);
}

#[test]
fn partitions_that_are_added_to_a_topic_are_read_too() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    broker.ok(&["produce", "t"], b"old\n");
    let mut reader = broker
        .command(&["consume", "t", "-n", "2", "-f", r"%p %v\n"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = Lines::of(&mut reader);
    assert_eq!(lines.next().as_deref(), Some("0 old"));
    broker.ok(&["topic", "add-partitions", "t", "-n", "2"], b"");
    broker.ok(&["produce", "t", "-p", "2"], b"new\n");
    let new = lines.next();
    reader.kill().unwrap();
    reader.wait().unwrap();
    assert_eq!(new.as_deref(), Some("2 new"));
}

#[test]
fn seconds_since_the_epoch_are_seconds() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    broker.ok(&["produce", "t", "-f", r"%d %v\n"], b"1700000000000 a\n1700000001000 b\n1700000002000 c\n");
    assert_eq!(broker.ok(&["consume", "t", "-e", "-o", "@1700000001"], b""), "b\nc\n");
    let trimmed = broker.json(&["topic", "trim", "t", "--before-time", "1700000001", "--dry-run"]);
    assert_eq!(trimmed["partitions"][0]["log_start_after"], 1);
    broker.ok(&["consume", "t", "-e", "-g", "g"], b"");
    let moved = broker.json(&["group", "seek", "g", "--to", "@1700000001"]);
    assert_eq!(moved["partitions"][0]["after"], 1);
}

#[test]
fn an_address_that_leads_nowhere_is_named_soon() {
    let folder = tempfile::tempdir().unwrap();
    // It accepts connections but never answers.
    let nobody = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = nobody.local_addr().unwrap().to_string();
    let broker = Broker::with(folder.path(), &["--set", &format!("grpc.advertise={address}")]);
    broker.ok(&["topic", "create", "t"], b"");
    let ran = broker.run(&["produce", "t", "--delivery-timeout", "4s"], b"x\n");
    let line = ran.stderr.lines().next().unwrap_or_default();
    for part in ["warning: ", "node 1", &address, "grpc.advertise"] {
        assert!(line.contains(part), "{}", ran.stderr);
    }
}

#[test]
fn a_topic_that_is_missing_can_be_created_by_what_is_said() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    let ran = broker.run(&["produce", "greetings"], b"hello\n");
    assert_eq!(ran.code, 1);
    assert!(ran.stderr.contains("`caudal topic create greetings`"), "{}", ran.stderr);
}

#[test]
fn records_that_wait_for_room_say_so_while_they_do() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::with_small_files(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    let mut writer =
        broker.command(&["produce", "t"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stdin = writer.stdin.take().unwrap();
    let feeding = std::thread::spawn(move || stdin.write_all(&b"0123456789abcde\n".repeat(900_000)));
    let said = Lines::from(writer.stderr.take().unwrap()).next().expect("a line, long before it gives up");
    assert!(
        said.starts_with("warning: retrying records") && said.contains("not enough space on the disk"),
        "{said}"
    );
    writer.kill().unwrap();
    // The command may have read all of it, or only a part.
    let _ = feeding.join().unwrap();
    writer.wait().unwrap();
}

#[test]
fn a_record_that_is_dated_far_ahead_is_named_and_costs_only_itself() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    broker.ok(&["produce", "t"], b"now\n");
    let now: i64 = broker.ok(&["consume", "t", "-e", "-f", "%d"], b"").parse().unwrap();
    let lines = format!("{now} a\n{} b\n{now} c\n", now + 2 * 3_600_000);
    let ran = broker.run(&["produce", "t", "-f", r"%d %v\n"], lines.as_bytes());
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    assert!(ran.stderr.contains("input line 2: 1 record "), "{}", ran.stderr);
    assert_eq!(broker.ok(&["consume", "t", "-e"], b""), "now\na\nc\n");
}

#[test]
fn a_limit_counts_what_is_sent_and_may_be_lowered_under_a_producer() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    let large = "{\"n\":1}".repeat(600_000);
    broker.ok(&["produce", "t", "-z", "zstd"], large.as_bytes());
    let mut writer = broker.command(&["produce", "t"]).stdin(Stdio::piped()).spawn().unwrap();
    let mut stdin = writer.stdin.take().unwrap();
    stdin.write_all(b"first\n").unwrap();
    let read = broker.ok(&["consume", "t", "-n", "2"], b"");
    assert!(read.starts_with(&large) && read.ends_with("\nfirst\n"), "{} bytes", read.len());
    // The producer still has the old limit.
    broker.ok(&["topic", "alter", "t", "--set", "max.message.bytes=1000"], b"");
    stdin.write_all(format!("{:0>100}\n", 7).repeat(500).as_bytes()).unwrap();
    drop(stdin);
    assert_eq!(writer.wait().unwrap().code(), Some(0));
    assert_eq!(broker.ok(&["consume", "t", "-e", "-o", "2"], b"").lines().count(), 500);
}

#[test]
fn a_running_producer_uses_added_partitions_and_a_raised_limit() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t", "-c", "max.message.bytes=1000"], b"");
    for (change, line) in [
        (["topic", "add-partitions", "t", "-n", "1"], "1 b".to_owned()),
        (["topic", "alter", "t", "--set", "max.message.bytes=9000"], format!("0 {:0>5000}", 7)),
    ] {
        let mut writer = broker.command(&["produce", "t", "-f", r"%p %v\n", "--print", r"%p %v\n"]);
        let mut writer = writer.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (mut stdin, acknowledged) = (writer.stdin.take().unwrap(), Lines::of(&mut writer));
        writeln!(stdin, "0 a").unwrap();
        assert_eq!(acknowledged.next().as_deref(), Some("0 a"));
        broker.ok(&change, b"");
        writeln!(stdin, "{line}").unwrap();
        drop(stdin);
        assert_eq!((writer.wait().unwrap().code(), acknowledged.next()), (Some(0), Some(line)));
    }
    assert_eq!(broker.ok(&["consume", "t", "-p", "0,1", "-e"], b"").lines().count(), 4);
}

#[test]
fn input_that_cannot_be_read_is_told_with_its_cause() {
    let folder = tempfile::tempdir().unwrap();
    let broker = Broker::start(folder.path());
    broker.ok(&["topic", "create", "t"], b"");
    let ended = broker
        .command(&["produce", "t"])
        .stdin(std::fs::File::open(folder.path()).unwrap())
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&ended.stderr).contains("Is a directory"), "{ended:?}");
}
