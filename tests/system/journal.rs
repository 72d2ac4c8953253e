//! The journal after a crash: its replay under load, the offline commands, and damage.

mod damage;

use std::fs;

use caudal_broker::ids::TopicId;
use caudal_harness::wait;
use caudal_tests::journal::{PARTITIONS, Setup, position, value, values};

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_topic_a_queue_and_an_open_transaction_are_replayed() {
    let mut setup = Setup::start(1);
    setup.ok("topic delete t --yes");
    setup.create_topic();
    setup.ok("queue create jobs --topic t");
    let (mut load, mut accepted) = (setup.background_load().await, Vec::new());
    wait::until("an acknowledgement is journaled", || {
        setup.write();
        accepted.extend(setup.consume("--queue jobs -n 3"));
        let topics = Vec::from_iter(setup.journaled().iter().map(|write| write.segment.partition.topic));
        wait::that(topics, |topics| topics.contains(&TopicId::GROUPS))
    });
    let stable = values(setup.rounds);
    setup.rounds += 1;
    let mut producer = setup.begin_transaction(&value(setup.rounds)).await;
    load.shutdown().await;

    setup.cut_power();
    setup.restart();
    setup.wait_until_healthy();
    let held = setup.run("consume t -e --wait 0s");
    let mut lines: Vec<&str> = held.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(held.code, 4, "{held:?}");
    assert_eq!(lines, stable);
    producer.commit().await.unwrap();
    let all = values(setup.rounds);
    assert_eq!(setup.consume(&format!("t -o start -n {}", all.len())), all);
    accepted.extend(setup.consume(&format!("--queue jobs -n {}", all.len() - accepted.len())));
    accepted.sort();
    assert_eq!(accepted, all);
}

#[test]
fn offline_commands_see_the_records_that_only_the_journal_has() {
    let mut setup = Setup::start(1);
    setup.crash();
    let inspect = || [setup.offline(&["log", "dump", "--records"]), setup.offline(&["log", "verify"])];
    let before = inspect();
    assert_eq!((before[0].0, before[1].0), (0, 0), "{before:?}");
    setup.zero(&setup.journaled());
    assert_eq!(inspect(), before);

    let last = setup.journaled_in_last_round().remove(0);
    let segment = setup.segment(&last);
    let bytes = fs::read(&segment).unwrap();
    assert_eq!(position(&bytes, &value(setup.rounds)), None, "the commands are read-only");
    fs::remove_file(&segment).unwrap();
    let (code, report) = setup.offline(&["log", "verify"]);
    assert!(code == 1 && report.contains("0000000001.log, which is missing"), "{report}");
    fs::write(&segment, &bytes[..last.position as usize]).unwrap();
    assert_eq!(inspect(), before, "a replay extends the file");

    let report = setup.broker().data().with_extension("report");
    let (code, output) = setup.offline(&["cluster", "rebuild", "inspect", "--out", report.to_str().unwrap()]);
    assert!(code == 0 && setup.is_journal_empty(), "{output}");
    assert_eq!(inspect(), before);
    setup.restart();
    assert_eq!(setup.consume("t -e"), values(setup.rounds));
}
