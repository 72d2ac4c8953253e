//! The statistics of a secured cluster of three: what they add up, what they hide, and which brokers they lack.

use caudal_proto::v1::{GetStatisticsRequest, GetStatisticsResponse, Measure};

use super::relay::{ALL, SPREAD};
use super::*;

/// Every part of the statistics.
async fn statistics(client: &Grpc, topic: &str, group: &str) -> GetStatisticsResponse {
    let (topic, group) = (topic.into(), group.into());
    let request =
        GetStatisticsRequest { brokers: true, topics: true, lags: true, topic, group, ..Default::default() };
    client.ask("GetStatistics", request).await.unwrap()
}

/// The same when no broker is missing, and `is_ready` holds.
async fn complete(
    client: &Grpc,
    topic: &str,
    group: &str,
    is_ready: impl Fn(&GetStatisticsResponse) -> bool,
) -> GetStatisticsResponse {
    wait::until_async("the statistics are complete", async || {
        wait::that(statistics(client, topic, group).await, |all| all.missing.is_empty() && is_ready(all))
    })
    .await
}

/// The highest value of a measure; 0 if there is none.
fn peak(history: &[v1::Series], measure: Measure) -> f32 {
    let values =
        history.iter().filter(|series| series.measure() == measure).flat_map(|series| &series.values);
    values.copied().fold(0.0, f32::max)
}

fn lags(statistics: &GetStatisticsResponse) -> Vec<(&str, &str, i64)> {
    statistics.lags.iter().map(|lag| (&*lag.group_id, &*lag.topic, lag.lag_records)).collect()
}

/// Two topics with two records in each partition, and three groups that have read all but one record of partition 1.
async fn with_traffic() -> Secured {
    let secured = Secured::start(3, &[]);
    for topic in ["shown", "hidden"] {
        secured.place(topic, &SPREAD).await;
        for offset in [0, 1] {
            assert_eq!(
                secured.operator().relaying().write(&named(topic), &ALL, "v").await,
                vec![Ok(offset); 3]
            );
        }
    }
    for (group, topic) in [("own", "shown"), ("mixed", "shown"), ("mixed", "hidden"), ("foreign", "shown")] {
        let commit = |(partition, offset)| v1::OffsetToCommit {
            topic: topic.into(),
            partition,
            offset,
            ..Default::default()
        };
        let offsets = [(0, 2), (1, 1), (2, 2)].map(commit).into();
        let request = v1::CommitOffsetsRequest { group_id: group.into(), offsets, ..Default::default() };
        let mut brokers = (0..3).cycle().map(|broker| secured.operator_at(broker));
        wait::until_async("the offset is committed", async || {
            let response: v1::CommitOffsetsResponse =
                brokers.next().unwrap().ask("CommitOffsets", request.clone()).await?;
            wait::equal(response.errors, [])
        })
        .await;
    }
    secured
}

#[tokio::test(flavor = "multi_thread")]
async fn statistics_cover_the_cluster_and_show_only_what_their_caller_may_describe() {
    let secured = with_traffic().await;
    let operator = secured.operator();
    let describing = |resource, name| rule(resource, name, Operation::Describe);
    let rules =
        [(ResourceType::Topic, "shown"), (ResourceType::Group, "own"), (ResourceType::Group, "mixed")];
    let ann = secured.user("ann", &rules.map(|(resource, name)| describing(resource, name))).await;
    let eve = secured.user("eve", &[]).await;

    // What must stay hidden exists.
    let has_lag =
        |all: &GetStatisticsResponse, records| peak(&all.group_history, Measure::LagRecords) == records;
    let has_traffic = |history: &[v1::Series]| peak(history, Measure::ProducedRecords) > 0.0;
    complete(&operator, "hidden", "foreign", |all| has_lag(all, 1.0) && has_traffic(&all.topic_history))
        .await;
    complete(&operator, "", "mixed", |all| has_lag(all, 2.0) && all.lags.len() == 4).await;
    let all = complete(&operator, "shown", "", |_| true).await;
    assert_eq!(Vec::from_iter(all.brokers.iter().map(|broker| broker.node_id)), [1, 2, 3]);
    assert!(all.brokers.iter().all(|broker| broker.log_bytes > 0 && broker.history.len() == 6));
    assert!(has_traffic(&all.cluster_history) && peak(&all.cluster_history, Measure::CommitP99Ms) > 0.0);
    let shown = all.topics.iter().find(|topic| topic.name == "shown").unwrap();
    assert_eq!((shown.records, shown.partitions, shown.replicated_bytes), (6, 3, shown.bytes));
    assert_eq!(shown.bytes, all.partitions.iter().map(|partition| partition.bytes).sum::<u64>());
    assert_eq!(
        Vec::from_iter(all.partitions.iter().map(|one| (one.partition, one.high_watermark))),
        [(0, 2), (1, 2), (2, 2)]
    );

    for broker in 0..3 {
        let ann = secured.grpc(broker, ann.clone()).with("caudal-caller", "operator 127.0.0.1 grpc");
        let is_ready = |own: &GetStatisticsResponse| {
            has_lag(own, 1.0) && has_traffic(&own.topic_history) && own.lags.len() >= 2
        };
        let own = complete(&ann, "shown", "own", is_ready).await;
        assert_eq!(Vec::from_iter(own.topics.iter().map(|topic| &*topic.name)), ["shown"]);
        assert_eq!(lags(&own), [("mixed", "shown", 1), ("own", "shown", 1)]);
        assert_eq!((own.brokers.len(), own.cluster_history.len()), (0, 0));
        let other = complete(&ann, "hidden", "foreign", |_| true).await;
        assert_eq!(GetStatisticsResponse { topics: Vec::new(), ..other }, GetStatisticsResponse::default());
        let mixed = complete(&ann, "", "mixed", |_| true).await;
        assert!(
            peak(&mixed.group_history, Measure::LagRecords) < 2.0,
            "the lag in a hidden topic is in the sum"
        );
        assert!(!format!("{mixed:?}").contains("hidden"));
        let nothing = complete(&secured.grpc(broker, eve.clone()), "shown", "own", |_| true).await;
        assert_eq!(nothing, GetStatisticsResponse::default());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statistics_name_a_broker_that_is_frozen_or_dead_and_have_the_rest() {
    let mut secured = Secured::start(3, &[]);
    secured.place("spread", &SPREAD).await;
    let (victim, survivor) = (secured.position(2), secured.position(1));
    let operator = secured.operator_at(survivor);
    let is_named = async || {
        let all = statistics(&operator, "spread", "").await;
        let down = [v1::MissingBroker { node_id: 2, reason: "it is down".into() }];
        let partitions = Vec::from_iter(all.partitions.iter().map(|one| one.partition));
        wait::equal((all.missing, all.brokers.len(), partitions), (down.to_vec(), 2, vec![0, 2]))
    };
    secured.brokers[victim].pause().unwrap();
    wait::until_async("the frozen broker is named", &is_named).await;
    secured.brokers[victim].go_on().unwrap();
    complete(&operator, "spread", "", |all| all.partitions.len() == 3).await;
    secured.brokers[victim].kill().unwrap();
    wait::until_async("the dead broker is named", &is_named).await;
}
