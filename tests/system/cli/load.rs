//! `bench`: it prints what it promises, and deletes its topic.

use caudal_harness::Fixture;

#[test]
fn every_bench_reports_what_it_promises_and_removes_its_topic() {
    let broker = Fixture::new().broker();
    for arguments in [
        "bench produce --records 2000 --size 100 -p 3 --producers 2",
        "bench produce --records 20 --in-flight 1 -z lz4",
        "bench produce --duration 200ms --rate 500/s -c durability=memory",
        "bench consume --records 3000 --consumers 2 --size 50",
        "bench latency --duration 300ms --rate 200/s",
    ] {
        let report = broker.json(arguments);
        for field in ["records", "bytes", "seconds", "records_per_second", "mib_per_second"] {
            assert!(report[field].as_f64() > Some(0.0), "{arguments:?}: {field} in {report}");
        }
        let latency = &report["latency_us"];
        let ordered: Vec<u64> =
            ["p50", "p90", "p99", "p999", "max"].iter().map(|name| latency[name].as_u64().unwrap()).collect();
        assert!(ordered.is_sorted() && ordered[0] > 0, "{arguments:?}: {latency}");
        assert_eq!(report["verified"], report["records"], "{arguments:?}");
        assert_eq!(broker.json("topic list")["topics"], serde_json::json!([]), "{arguments:?}");
    }
}

#[test]
fn bench_group_accounts_for_every_record_and_removes_its_topic_and_group() {
    let broker = Fixture::new().broker();
    let bench = |flags: &str| {
        let report = broker.run(("bench group -p 3 --consumers 2 --json", flags)).json();
        assert_eq!(report["verified"], report["records"], "{flags}");
        assert_eq!(broker.json("topic list")["topics"], serde_json::json!([]), "{flags}");
        assert_eq!(broker.json("group list")["groups"], serde_json::json!([]), "{flags}");
        (report["records"].as_u64().unwrap(), report["scheduled"].as_u64().unwrap())
    };
    // Neither the backlog nor the warm-up is measured.
    assert_eq!(bench("--rate 500/s --warm-up 100ms --duration 300ms --backlog 1000"), (150, 150));
    // The limit stops a run after 1 % of its records, and a run that cannot reach its rate stops too.
    for (flags, least) in
        [("--rate 100/s --duration 50s --p99-limit 0", 51), ("--rate 1000M/s --duration 10ms", 1)]
    {
        let (records, scheduled) = bench(&format!("--warm-up 0 {flags}"));
        assert!((least..scheduled).contains(&records), "{flags}: {records} of {scheduled}");
    }
    for flag in ["--rate=max", "--duration=0", "--warm-up=400d", "--consumers=0", "--keys=0"] {
        broker.fails(("bench group", flag), 2);
    }
}
