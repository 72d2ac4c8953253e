//! Discarding dead letters.

use caudal_client::ErrorKind;
use caudal_proto::redrive::PROGRESS_ANNOTATION;

use super::{DEAD_LETTERS, Jobs};

#[tokio::test(flavor = "multi_thread")]
async fn a_discarded_letter_is_not_listed_counted_or_redriven() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("abc").await;
    for (flags, records) in [("--dry-run", 1), ("", 1), ("", 0)] {
        assert_eq!(fixture.json(("queue discard jobs --letter 0@1", flags))["records"], records, "{flags}");
    }
    assert!(!fixture.ok("queue dead-letters jobs").contains("\n0@1 "));
    assert_eq!(fixture.json("queue list")["queues"][0]["dead_letters"], 2);
    assert_eq!(fixture.json("queue redrive jobs --letter 0@1 --unverified")["records"], 0);
    assert_eq!(fixture.json("queue redrive jobs --unverified")["records"], 2);
    assert_eq!(fixture.ok("consume jobs.redriven -e -f %v"), "ac");
    assert_eq!(fixture.ok("consume failed -e -f %v"), "abc");
}

#[tokio::test(flavor = "multi_thread")]
async fn discarding_all_letters_needs_confirmation_and_includes_invalid_ones() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    fixture.reject_all("ab").await;
    fixture.input("foreign\n").ok("produce failed -H __dlq.errors.group=other");
    fixture.input("invalid\n").ok("produce failed -H __dlq.errors.group=jobs");
    fixture.fails("queue discard jobs --yes", 2);
    fixture.fails("queue discard jobs --all --letter 0@0", 2);
    assert!(fixture.fails("queue discard jobs --letter 0@2", 1).contains("has no dead letter there"));
    assert!(fixture.fails("queue discard jobs --all", 2).contains("discard 3 dead letters"));
    for (flags, records) in [("--dry-run", 3), ("--yes", 3), ("--yes", 0)] {
        assert_eq!(fixture.json(("queue discard jobs --all", flags))["records"], records, "{flags}");
    }
    assert_eq!(fixture.ok("consume tasks -e -f %v"), "ab");
}

#[tokio::test(flavor = "multi_thread")]
async fn letters_that_arrive_after_a_preview_are_not_discarded() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let admin = fixture.client.admin();
    fixture.reject_all("a").await;
    let preview = admin.discard_dead_letters("jobs", true).await.unwrap();
    fixture.reject_all("b").await;
    assert_eq!(admin.discard_previewed(&preview).await.unwrap().records, 1);
    assert_eq!(admin.dead_letters("jobs", 9).await.unwrap()[0].record.offset, 1);

    fixture.ok("topic create other");
    fixture.ok("queue alter jobs --dead-letter-topic other");
    assert_eq!(admin.discard_previewed(&preview).await.unwrap_err().kind(), ErrorKind::Invalid);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redrive_of_unverified_letters_does_not_return_to_discarded_ones() {
    let fixture = Jobs::start(&[DEAD_LETTERS]).await;
    let admin = fixture.client.admin();
    fixture.reject_all("abc").await;
    // A redrive has skipped the first letter.
    let progress =
        format!("{} 0:1 u0:0", admin.describe_topics(&["failed"]).await.unwrap().remove(0).1.unwrap().id);
    admin.alter_queue("jobs").annotation(PROGRESS_ANNOTATION, progress).apply().await.unwrap();
    assert_eq!(admin.discard_dead_letters("jobs", false).await.unwrap().records, 3);
    assert_eq!(admin.redrive("jobs").unverified(true).run().await.unwrap().records, 0);
}
