//! A change does what its preview said, or nothing.

use caudal_harness::{Broker, Fixture};
use caudal_tests::console::{Client, Response};

const TRIM: &str = "/ui/topics/t/trim";
const ALTER: &str = "/ui/topics/t/alter";
const RESET: &str = "/ui/group/seek?id=g";

const OUT_OF_DATE: &str = "the preview was out of date";

fn preview(broker: &Broker, path: &str, fields: &[(&str, &str)]) -> Response {
    Client::of(broker).post(path, &[fields, &[("step", "preview")]].concat())
}

fn confirm(broker: &Broker, path: &str, preview: &Response, name: &str) -> Response {
    let fields = [&preview.hidden_fields()[..], &[("step", "apply"), ("confirm", name)]].concat();
    Client::of(broker).post(path, &fields)
}

/// Produces this many records to each partition of topic `t`.
fn produce(broker: &Broker, counts: &[usize]) {
    for (partition, count) in counts.iter().enumerate() {
        broker.input("x\n".repeat(*count)).ok(format!("produce t --partition {partition}"));
    }
}

fn log_starts(broker: &Broker) -> Vec<i64> {
    let partitions = broker.json("topic describe t")["topics"][0]["partitions"].take();
    partitions.as_array().unwrap().iter().map(|it| it["log_start"].as_i64().unwrap()).collect()
}

#[test]
fn a_trim_spares_the_partitions_that_its_preview_could_not_trim() {
    let broker = Fixture::new().topic("t -p 3").broker();
    produce(&broker, &[1017, 988, 995]);
    let shown = preview(&broker, TRIM, &[("before", "offset"), ("offset", "1000")]);
    shown.assert(200, "deletes 1,000 records from topic t. 2 partitions cannot be trimmed");

    produce(&broker, &[300; 3]);
    confirm(&broker, TRIM, &shown, "t").assert(200, "Deleted 1,000 records");
    assert_eq!(log_starts(&broker), [1000, 0, 0]);
}

#[test]
fn a_trim_to_a_future_time_warns_and_spares_later_records() {
    let broker = Fixture::new().topic("t -p 2").broker();
    produce(&broker, &[400, 500]);
    let shown = preview(&broker, TRIM, &[("before", "time"), ("time", "2100-01-01")]);
    shown.assert(200, "is in the future");
    assert!(!preview(&broker, TRIM, &[("time", "now")]).body.contains("is in the future"));

    produce(&broker, &[2500; 2]);
    confirm(&broker, TRIM, &shown, "t").assert(200, "Deleted 900 records");
    confirm(&broker, TRIM, &shown, "t").assert(409, OUT_OF_DATE);
    assert_eq!(log_starts(&broker), [400, 500]);
}

#[test]
fn a_loss_that_has_outgrown_its_preview_is_confirmed_again() {
    let retention = [("key", "retention.ms"), ("value", "6m")];
    for (path, fields) in [(ALTER, &retention[..]), ("/ui/topics/t/delete", &[])] {
        let broker = Fixture::new().topic("t").broker();
        let empty = preview(&broker, path, fields);
        produce(&broker, &[10]);
        let small = confirm(&broker, path, &empty, if path == ALTER { "" } else { "t" });
        small.assert(409, OUT_OF_DATE);

        produce(&broker, &[5000]);
        let large = confirm(&broker, path, &small, "t");
        large.assert(409, "5,010");
        assert_eq!(broker.json("topic describe t")["topics"][0]["records"], 5010);

        // A topic that is in use can still be changed.
        produce(&broker, &[100]);
        confirm(&broker, path, &large, "t").assert(200, "notice good");
    }
}

#[test]
fn the_loss_by_retention_is_judged_by_the_append_time() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("1700000000000 x\n".repeat(10)).ok(["produce", "t", "-f", "%d %v\n"]);

    // The second limit expires within the hour what was appended before this millisecond.
    for (limit, is_lost) in [("2d", false), ("3600001ms", true)] {
        let command = broker.run(format!("topic alter t --set retention.ms={limit} --dry-run"));
        let page = preview(&broker, ALTER, &[("key", "retention.ms"), ("value", limit)]);
        for text in [&command.stderr, &page.body] {
            assert_eq!(text.contains("loses about 10 of its 10 records"), is_lost, "{limit}: {text}");
        }
    }
}

#[test]
fn a_change_without_effect_is_not_shown_as_a_success() {
    let broker = Fixture::new().topic("t -c retention.ms=1d").broker();
    for (path, fields) in
        [(ALTER, [("key", "retention.ms"), ("value", "1d")]), (TRIM, [("before", "offset"), ("offset", "0")])]
    {
        let result = confirm(&broker, path, &preview(&broker, path, &fields), "t");
        result.assert(200, "Nothing was done");
        assert!(!result.body.contains("notice good"), "{result:?}");
    }
}

#[test]
fn the_retention_of_a_new_topic_needs_a_unit() {
    let broker = Fixture::new().broker();
    let create = |retention| {
        let fields = [("name", "t"), ("retention.ms", retention), ("step", "apply")];
        Client::of(&broker).post("/ui/create-topic", &fields)
    };

    for number in ["0", "7", "3600"] {
        create(number).assert(400, "The retention needs a unit");
    }
    create("-1").assert(200, "Created topic t");
}

#[test]
fn a_reset_covers_added_partitions_and_skips_no_later_records() {
    let broker = Fixture::new().topic("t").broker();
    produce(&broker, &[5]);
    broker.ok("consume t -g g -n 2");
    broker.ok("topic add-partitions t -n 1");
    produce(&broker, &[1, 4]);
    assert_eq!(broker.json("group seek g --to end")["partitions"][1]["after"], 4);

    let shown = preview(&broker, RESET, &[("to", "end")]);
    shown.assert(200, "in 2 partitions. The group skips 4 records. In 1 partition without");
    produce(&broker, &[1, 2]);
    confirm(&broker, RESET, &shown, "g").assert(200, "Reset the offsets");
    assert_eq!(broker.ok("consume t -g g -e").lines().count(), 3);

    let shift = preview(&broker, RESET, &[("to", "shift"), ("shift", "-2")]);
    confirm(&broker, RESET, &shift, "g").assert(200, "Reset the offsets");
    confirm(&broker, RESET, &shift, "g").assert(409, OUT_OF_DATE);
    assert_eq!(broker.ok("consume t -g g -e").lines().count(), 4);
}

#[test]
fn a_seek_of_a_queue_skips_no_later_jobs() {
    let broker = Fixture::new().topic("t").broker();
    broker.ok("queue create plain --topic t");
    broker.ok("queue create delayed --topic t --delays");
    produce(&broker, &[3]);
    let paths = ["plain", "delayed"].map(|queue| format!("/ui/queue/seek?id={queue}"));
    let [plain, delayed] = paths.each_ref().map(|path| preview(&broker, path, &[("to", "end")]));

    broker.input("later\n").ok("produce t");
    confirm(&broker, &paths[0], &plain, "plain").assert(200, "Moved queue plain");
    assert_eq!(broker.ok("consume --queue plain -e"), "later\n");

    let again = confirm(&broker, &paths[1], &delayed, "delayed");
    again.assert(409, OUT_OF_DATE);
    confirm(&broker, &paths[1], &again, "delayed").assert(200, "Moved queue delayed");
}

#[test]
fn errors_of_the_queue_form_name_its_fields() {
    let broker = Fixture::new().topic("t").topic("compacted -c cleanup.policy=compact").broker();
    for (field, error) in [
        (("attempts", "4000000000"), "Attempts 4000000000: expected a number"),
        (("dead_letter_topic", "t"), "Dead letter topic t: the queue reads this topic"),
        (("name", "a\u{1}b"), "Invalid queue name"),
        (("topic", "compacted"), "Topic: "),
    ] {
        preview(&broker, "/ui/create-queue", &[field, ("name", "q"), ("topic", "t")]).assert(400, error);
    }
}

#[test]
fn a_queue_that_the_preview_did_not_show_loses_no_jobs() {
    let retention = [("key", "retention.ms"), ("value", "6m")];
    for (path, fields) in [(ALTER, &retention[..]), ("/ui/topics/t/delete", &[])] {
        let broker = Fixture::new().topic("t").broker();
        produce(&broker, &[50]);
        let shown = preview(&broker, path, fields);

        broker.ok("queue create late --topic t");
        let again = confirm(&broker, path, &shown, "t");
        again.assert(409, OUT_OF_DATE);
        assert!(again.body.contains("late"), "{}", again.body);
        assert_eq!(confirm(&broker, path, &again, "t").status, 200);
    }
}
