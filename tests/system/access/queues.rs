//! Every broker of a cluster checks the permissions on the topics of a queue.

use Operation::All;
use caudal_tests::access::queues::*;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn no_broker_shows_the_records_or_the_name_of_a_hidden_topic() {
    let secured = Secured::start(3, &[]);
    let operator = secured.operator();
    secured.create_topic("hidden");
    operator.append("hidden").await;
    operator.ask::<()>("CreateQueue", creation(&[TOPIC, "hidden"], "")).await.unwrap();
    let leased = operator.lease().await;
    operator.append("hidden").await;
    let ann = secured.user("ann", &[on_queue(All), on_topic(All)]).await;
    for broker in 0..3 {
        let ann = secured.grpc(broker, ann.clone());
        let description =
            wait::until_async("the broker describes the queue", async || Ok(ann.queue().await?)).await;
        let list: v1::ListQueuesResponse =
            ann.ask("ListQueues", v1::ListQueuesRequest { with_lag: true }).await.unwrap();
        let deletion = v1::DeleteQueueRequest { queue: QUEUE.into(), validate_only: true };
        let deleted: v1::Queue = ann.ask("DeleteQueue", deletion).await.unwrap();
        for text in [format!("{description:?}"), format!("{list:?}"), format!("{deleted:?}")] {
            assert!(text.contains(TOPIC) && !text.contains("hidden"), "{text}");
        }
        // Even a seek that moves nothing would end the leases.
        let to = Some(v1::QueuePosition { to: Some(v1::queue_position::To::Offsets(Default::default())) });
        let seek = v1::SeekQueueRequest { queue: QUEUE.into(), to, validate_only: false };
        for denial in [
            ann.assert_denied("Receive", receive(0)).await,
            ann.assert_denied("Settle", settlement(&leased, v1::Outcome::Accept)).await,
            ann.assert_denied("SeekQueue", seek).await,
        ] {
            assert!(!denial.message().contains("hidden"), "{denial:?}");
        }
    }
    let description = operator.queue().await.unwrap();
    assert_eq!((description.totals.unwrap().delivered, description.counts.unwrap().leased), (1, 1));
}
