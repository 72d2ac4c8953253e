//! The metrics of consumer groups and queues.

use caudal_harness::wait;
use caudal_proto::v1::{self};
use caudal_tests::api::Stage;
use caudal_tests::group_admin::{commit, connect};
use caudal_tests::http::{scrape, wait_for_metric};
use caudal_tests::sdk;

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_group_follow_it_and_go_with_it() {
    let stage = Stage::new().await;
    stage.api.create("t", 3, &[]).await;
    for partition in 0..3 {
        stage.api.send_values("t", partition, &["a", "b", "c"]).await;
    }
    let mut client = connect(stage.broker.address()).await;
    commit(&mut client, "g").await;
    let of = |family: &str| format!("{family}{{group=\"g\",topic=\"t\",partition=\"1\"}}");
    wait_for_metric(&stage, &of("caudal_group_lag_records"), Some(2.0));
    let page = scrape(&stage.broker);
    assert!(page[&of("caudal_group_lag_seconds")] >= 0.0);
    assert_eq!((page["caudal_groups"], page["caudal_group_members{group=\"g\"}"]), (1.0, 0.0));
    stage.api.send_values("t", 1, &["d"]).await;
    wait_for_metric(&stage, &of("caudal_group_lag_records"), Some(3.0));
    let delete = v1::DeleteGroupsRequest { group_ids: vec!["g".to_owned()], validate_only: false };
    client.delete_groups(delete).await.unwrap();
    wait_for_metric(&stage, &of("caudal_group_lag_records"), None);
    assert_eq!(scrape(&stage.broker)["caudal_groups"], 0.0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_a_queue_count_its_records_until_it_is_deleted() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    stage.api.send_values("t", 0, &["task"; 10]).await;
    let client = sdk::connect(&stage).await;
    client.admin().new_queue("q").topic("t").drop_failed().create().await.unwrap();
    let (receiver, mut held) = (client.queue_receiver("q").build().await.unwrap(), Vec::new());
    for offset in 0..10 {
        let message = wait::done("a message", receiver.next()).await.unwrap();
        match offset {
            0..2 => held.push(message),
            2..5 => message.release_after(std::time::Duration::from_secs(3600)).await.unwrap(),
            5..9 => message.accept().await.unwrap(),
            _ => message.reject().await.unwrap(),
        }
    }
    for (series, value) in [
        ("caudal_queues", 1.0),
        ("caudal_groups", 0.0),
        (r#"caudal_queue_lag_records{queue="q"}"#, 5.0),
        (r#"caudal_queue_deliveries_total{queue="q"}"#, 10.0),
        (r#"caudal_queue_open_records{queue="q",state="leased"}"#, 2.0),
        (r#"caudal_queue_open_records{queue="q",state="delayed"}"#, 3.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="accepted"}"#, 4.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="dropped"}"#, 1.0),
        (r#"caudal_queue_outcomes_total{queue="q",outcome="removed"}"#, 0.0),
    ] {
        wait_for_metric(&stage, series, Some(value));
    }
    client.admin().delete_queue("q", false).await.unwrap();
    wait_for_metric(&stage, r#"caudal_queue_lag_records{queue="q"}"#, None);
}
