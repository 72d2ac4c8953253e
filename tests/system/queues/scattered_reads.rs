//! The cost of reading records that lie far apart.

use caudal_tests::http::scrape;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn scattered_retries_read_only_their_batches() {
    let mut setup = Setup::start(&[]).await;
    let job = "x".repeat(1000);
    let mut failed = Vec::new();
    for _ in 0..500 {
        setup.stage.api.send_values("t", 0, &[job.as_str(); 20]).await;
    }
    let mut next = 0;
    while next < 10_000 {
        let lease = setup.receive("q", 500 - (next % 500) as u32).await;
        let last = *offsets(&lease).last().unwrap();
        let fails = next % 500 == 0;
        assert_eq!(setup.settle("q", &lease, next + i64::from(fails)..=last, v1::Outcome::Accept).await, []);
        failed.extend(fails.then_some((next, lease)));
        next = last + 1;
    }
    for (offset, lease) in &failed {
        assert_eq!(setup.settle("q", lease, *offset..=*offset, v1::Outcome::Release).await, []);
    }
    // This empties the cache of batches, and resets the counter.
    setup.stage.crash().await;
    let mut retried = 0;
    while retried < 20 {
        retried += setup.receive("q", 20).await.records.len();
    }
    let fetched = scrape(&setup.stage.broker)[r#"caudal_topic_fetched_bytes_total{topic="t"}"#];
    assert!((400_000.0..600_000.0).contains(&fetched), "{fetched} bytes were read");
}
