//! The position and the lag of an ordered queue in which one key is blocked.

use caudal_client::administration::queues::QueuePosition;

use super::*;

/// Delays the key `a` for an hour, and accepts the records of the key `b`.
async fn with_blocked_key(letters: &str) -> Jobs {
    let fixture = Jobs::start(&[("order", "key")]).await;
    let receiver = fixture.receiver().await;
    fixture.produce(&letters[..1]).await;
    next(&receiver).await.release_after(Duration::from_secs(3600)).await.unwrap();
    fixture.produce(&letters[1..]).await;
    for _ in letters.matches('b') {
        drop(next(&receiver).await.accept());
    }
    receiver.close().await.unwrap();
    fixture
}

async fn assert_delivers_only(fixture: &Jobs, offsets: &[i64]) {
    assert_eq!(fixture.describe().await.lag, Some(offsets.len() as i64));
    let receiver = fixture.receiver().await;
    for offset in offsets {
        let message = next(&receiver).await;
        assert_eq!(message.record().offset, *offset);
        drop(message.accept());
    }
    receiver.close().await.unwrap();
    assert_eq!(fixture.describe().await.lag, Some(0));
}

fn is_inexact(description: &QueueDescription) -> bool {
    description.findings.iter().any(|finding| finding.kind == "inexact_position")
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_were_acknowledged_after_a_blocked_key_are_not_restored() {
    for letters in ["a".repeat(250) + &"b".repeat(1000), "abbbb".repeat(250)] {
        let fixture = with_blocked_key(&letters).await;
        let admin = fixture.client.admin();
        assert_eq!(wait_for(&fixture.client, |queue| !is_inexact(queue)).await.lag, Some(250));
        assert_eq!(admin.list_queues(true).await.unwrap().queues[0].lag, Some(250));

        let backup = fixture.path("backup");
        fixture.ok(format!("backup create {}", backup.display()));
        admin.delete_queue("jobs", false).await.unwrap();
        fixture.ok("topic delete tasks failed jobs.dead --yes");
        fixture.ok(format!("backup restore {}", backup.display()));
        let waiting: Vec<i64> = letters.match_indices('a').map(|(offset, _)| offset as i64).collect();
        assert_delivers_only(&fixture, &waiting).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_position_with_too_many_spans_is_reported_and_skips_nothing() {
    let fixture = with_blocked_key(&"ab".repeat(10_010)).await;
    let admin = fixture.client.admin();
    assert_eq!(wait_for(&fixture.client, |queue| !is_inexact(queue)).await.lag, Some(10_010));
    let description = admin.export_queue("jobs").await.unwrap();
    assert!(is_inexact(&description));
    let expected = (1..20_000).step_by(2).map(|offset| offset..=offset);
    assert!(description.partitions[0].finished.iter().cloned().eq(expected));
    admin.new_queue("copy").topic("tasks").start(QueuePosition::Queue("jobs".into())).create().await.unwrap();
    assert_eq!(admin.describe_queue("copy").await.unwrap().lag, Some(10_020));
}
