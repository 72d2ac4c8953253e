//! Import mode through the SDK: offsets are kept, and nothing else writes to the topic until the import is finished.

use bytes::Bytes;
use caudal_client::administration::storage::IMPORT_SOURCE;
use caudal_client::administration::topics::{TopicAlteration, TrimBefore};
use caudal_client::{Error, Reason};
use caudal_harness::wait;
use caudal_proto::batch::{self, Builder, Codec, Producer};
use caudal_proto::v1::{self, FetchFormat};
use caudal_tests::api::{Api, named};
use caudal_tests::compaction::EAGER;
use caudal_tests::import::{SOURCE, Setup, at, bounds};
use caudal_transfer::import::Target;

fn rejection<T: std::fmt::Debug>(result: Result<T, Error>) -> Option<Reason> {
    result.unwrap_err().reason()
}

#[tokio::test(flavor = "multi_thread")]
async fn records_keep_their_offsets_and_times_whatever_the_topic_demands_of_producers() {
    let strict = [("message.timestamp.type", "LogAppendTime"), ("max.message.bytes", "100")];
    let mut setup = Setup::start(1, &strict).await;
    let (import, far) = (setup.import.clone(), 1 << 40);
    assert_eq!(bounds(import.trim(0, 0, 3).await), (3, 3));
    let dated = batch::date(at(&[far + 1], Codec::None), 5);
    let batches = [at(&[5, 7, 11], Codec::None), at(&[12, 19], Codec::Zstd), dated];
    for _ in 0..2 {
        assert_eq!(bounds(import.append(0, 3, &batches).await), (3, far + 2));
    }
    assert_eq!(bounds(import.advance(0, far + 2, far + 9).await), (3, far + 9));
    assert_eq!(bounds(import.trim(0, far + 9, 6).await), (6, far + 9));
    setup.cluster.brokers[0].kill().unwrap();
    setup.cluster.brokers[0].restart().unwrap();
    assert_eq!(bounds(import.bounds(0).await), (6, far + 9));
    assert_eq!(setup.consume(far + 9).await, [(7, 7), (11, 11), (12, 12), (19, 19), (far + 1, 5)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_overtake_each_other_are_appended_in_order() {
    const REQUESTS: i64 = 8;
    let setup = Setup::start(1, &[]).await;
    // On a busy machine a request may stop waiting for its predecessor. Then it has no effect.
    for _ in 0..5 {
        let start = bounds(setup.import.bounds(0).await).1;
        let end = start + REQUESTS;
        let mut requests = tokio::task::JoinSet::new();
        for offset in (start..end).rev() {
            let import = setup.import.clone();
            requests
                .spawn(async move { bounds(import.append(0, offset, &[at(&[offset], Codec::None)]).await) });
        }
        if requests.join_all().await.contains(&(0, end)) {
            let expected: Vec<_> = (0..end).map(|offset| (offset, offset)).collect();
            return assert_eq!(setup.consume(end).await, expected);
        }
    }
    panic!("the broker did not wait for earlier requests");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_that_overtakes_an_incomplete_one_leaves_no_gap() {
    // One more than fit into a request, so the first append is incomplete until it is finished.
    const FIRST: i64 = 10_001;
    let setup = Setup::start(1, &[]).await;
    let target = Target::attach(&setup.client, "t", SOURCE.1).await.unwrap();
    let mut importer = target.importers(0..1).await.unwrap().remove(0);
    let batches = |offsets: std::ops::Range<i64>| offsets.map(|offset| at(&[offset], Codec::None)).collect();
    let first_batches = batches(0..FIRST);
    let second_batches = batches(FIRST..FIRST + 2);

    let first = importer.begin_append(first_batches).unwrap();
    let mut second = importer.begin_append(second_batches).unwrap();
    second.wait_for_response().await;
    assert_eq!(importer.finish_append(first).await.unwrap(), FIRST as u64);
    assert_eq!(importer.finish_append(second).await.unwrap(), 2);

    let expected: Vec<_> = (0..FIRST + 2).map(|offset| (offset, offset)).collect();
    assert_eq!(importer.end(), FIRST + 2);
    assert!(setup.consume(FIRST + 2).await == expected, "records are missing or repeated");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_importer_changes_the_log_until_the_import_is_finished() {
    let setup = Setup::start(1, &[]).await;
    let (admin, import) = (setup.client.admin(), &setup.import);
    import.append(0, 0, &[at(&[5], Codec::None)]).await.unwrap();
    assert_eq!(rejection(setup.produce().await), Some(Reason::ImportMode));
    let api = Api::connect(&setup.cluster.brokers[0]).await;
    assert_eq!(api.send_batch("t", 0, at(&[6], Codec::None)).await.unwrap_err().reason, Reason::ImportMode);
    let mut trimmed = admin.trim_topic("t", None, TrimBefore::Offset(6), false).await.unwrap();
    assert_eq!(rejection(trimmed.remove(0).1), Some(Reason::ImportMode));
    let alter = async |key: &str, value: &str| {
        let alteration = TopicAlteration::new("t").set(key, value);
        admin.alter_topics(vec![alteration], false).await.unwrap().remove(0).1
    };
    assert_eq!(rejection(alter(IMPORT_SOURCE, "other").await), Some(Reason::InvalidConfigValue));
    alter("retention.ms", "-1").await.unwrap();
    admin.add_partitions("t", 1, false).await.unwrap();
    assert_eq!(bounds(import.advance(1, 0, 4).await), (0, 4));
    assert_eq!(bounds(import.bounds(0).await), (0, 6));

    for _ in 0..2 {
        admin.finish_import(&["t"]).await.unwrap();
    }
    assert_eq!(rejection(import.advance(0, 6, 9).await), Some(Reason::NotImporting));
    assert_eq!(rejection(alter(IMPORT_SOURCE, SOURCE.1).await), Some(Reason::InvalidConfigValue));
    let without_source = admin.import_into("t", "").await.unwrap();
    assert_eq!(rejection(without_source.advance(0, 6, 9).await), Some(Reason::NotImporting));
    assert_eq!(api.send_values("t", 0, &["new"]).await.base_offset, 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_import_appends_nothing() {
    let setup = Setup::start(1, &[]).await;
    let good = at(&[5, 6], Codec::None);
    let single = |value: &[u8], producer| {
        let mut builder = Builder::new();
        builder.push(1, None, Some(value), []).unwrap();
        let mut batch = builder.finish(Codec::None, producer).unwrap().to_vec();
        batch::stamp(&mut batch, 7, 0);
        Bytes::from(batch)
    };
    for (bad, says) in [
        (at(&[6], Codec::None), "begins at offset 6"),
        (single(b"x", Some(Producer { id: 1, epoch: 0, sequence: 0 })), "producer id -1"),
        (single(&vec![0; 16 << 20], None), "split it"),
        (good.slice(..70), "declares"),
        (at(&[i64::MAX - 1], Codec::None), "exceeds the limit"),
    ] {
        let error = setup.import.append(0, 0, &[good.clone(), bad]).await.unwrap_err();
        assert!(error.message().contains(says), "{error}");
    }
    let other = setup.client.admin().import_into("t", "other").await.unwrap();
    let error = other.append(0, 0, &[good]).await.unwrap_err();
    assert!(error.reason() == Some(Reason::NotImporting) && error.message().contains(SOURCE.1), "{error}");
    assert_eq!(bounds(setup.import.bounds(0).await), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_says_up_to_where_tombstones_may_be_gone() {
    let setup = Setup::start(1, &[&EAGER[..], &[("delete.retention.ms", "0")]].concat()).await;
    let api = Api::connect(&setup.cluster.brokers[0]).await;
    assert_eq!(bounds(setup.import.trim(0, 0, 90).await), (90, 90), "although the topic is only compacted");
    assert_eq!(api.fetch_now("t", 0, 90, FetchFormat::Records).await.tombstones_to, 0);
    setup.import.append(0, 90, &[at(&[97, 100], Codec::None)]).await.unwrap();
    setup.import.advance(0, 101, 110).await.unwrap();
    let fetched = wait::until_async("the tombstone is removed", async || {
        let fetched = api.fetch_now("t", 0, 90, FetchFormat::Records).await;
        assert_eq!(fetched.error, None);
        wait::that(fetched, |fetched| fetched.records.is_empty())
    })
    .await;
    assert!(fetched.tombstones_to > 100, "{fetched:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_takes_consumers_to_the_end_of_an_import_whose_last_offsets_have_no_records() {
    let setup = Setup::start(1, &[]).await;
    setup.import.advance(0, 0, 9).await.unwrap();
    let uri = setup.cluster.brokers[0].uri();
    let mut service = v1::fetch_service_client::FetchServiceClient::connect(uri).await.unwrap();
    let items = vec![v1::FetchItem { topic: Some(named("t")), partition: Some(0), ..Default::default() }];
    let request = v1::FetchRequest { items, format: FetchFormat::Batches.into(), ..Default::default() };
    let result = service.fetch(request).await.unwrap().into_inner().results.remove(0);
    assert_eq!(batch::Header::parse(&result.batches.concat()).unwrap().last_offset(), 8);
}
