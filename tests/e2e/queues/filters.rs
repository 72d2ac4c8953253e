//! What a user learns about a filter that does not work.

use super::*;

fn unmatched(queue: &v1::QueueDescription) -> Option<&v1::QueueFinding> {
    queue.findings.iter().find(|finding| finding.kind == "filter_matches_nothing")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_that_matches_nothing_is_explained_until_it_matches() {
    let setup = Setup::start(&[("filter", r#"headers.X-Event = "push""#)]).await;
    assert_eq!(unmatched(&setup.describe("q").await), None);
    let producer = caudal_tests::sdk::connect(&setup.stage).await.producer().build().await.unwrap();
    let produce = async |key: &str| {
        let headers = [caudal_client::NewHeader { key, value: Some(b"push") }];
        let record = caudal_client::NewRecord::to("t").value("v").headers(&headers);
        producer.send(record).await.unwrap().await.unwrap();
    };
    let explained = async {
        for (key, is_problem) in [("other", false), ("x-event", true)] {
            produce(key).await;
            let names = format!("has the headers {key:?}.");
            let queue =
                setup.until("q", |it| unmatched(it).is_some_and(|it| it.message.contains(&names))).await;
            assert_eq!(queue.findings[0].is_problem, is_problem);
            assert_eq!(queue.findings[0].message.contains("case-sensitive"), is_problem);
        }
        produce("X-Event").await;
    };
    let (lease, ()) = tokio::join!(setup.receive("q", 1), explained);
    assert_eq!(offsets(&lease), [2]);
    assert_eq!(unmatched(&setup.describe("q").await), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_for_a_long_filter_suggests_prefixes_or_several_queues() {
    let setup = Setup::start(&[]).await;
    let filter = [r#"headers.event-type = "customer.subscription.updated""#; 5].join(" OR ");
    let error = setup.create("long", "t", &[("filter", &filter)]).await.unwrap_err();
    for expected in ["the limit is 256", "hasPrefix(", "several queues"] {
        assert!(error.message().contains(expected), "{error}");
    }
}
