//! `bench` with an existing topic. The system suite has its other tests.

use caudal_harness::Fixture;

#[test]
fn a_named_topic_stays_and_its_own_records_are_no_trouble() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("someone else's\n").ok("produce t");
    let report = broker.json("bench produce --topic t --records 100");
    assert_eq!((&report["records"], &report["verified"]), (&100.into(), &100.into()));
    let read = broker.json("bench consume --topic t");
    // This includes the record that was sent before the measurement.
    assert_eq!((&read["records"], &read["verified"]), (&102.into(), &serde_json::Value::Null));
    let missing = broker.run("bench produce --topic nowhere");
    assert_eq!(missing.code, 1, "{}", missing.stderr);
    let ran = broker.run("bench consume --topic t");
    assert_eq!(ran.stderr.matches("unoptimised").count(), usize::from(cfg!(debug_assertions)));
}
