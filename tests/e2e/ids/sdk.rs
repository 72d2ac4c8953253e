//! The SDK's `publish`, `publish_if` and `update`.

use caudal_client::{Client, Error, ErrorKind, NewHeader, NewRecord, Reason, Record};
use caudal_harness::{Broker, Fixture, wait};

async fn start() -> (Broker, Client) {
    let broker = Fixture::new().topic("plain -p 3").topic("cars -c key.index=true").broker();
    let client = caudal_tests::sdk::connect(&broker).await;
    (broker, client)
}

fn car(value: &str) -> NewRecord<'_> {
    NewRecord::to("cars").key("car").value(value)
}

async fn increment(client: &Client) -> u64 {
    let next = async |latest: Option<Record>| {
        let count =
            latest.map_or(0, |it| str::from_utf8(&it.value.unwrap()).unwrap().parse::<u64>().unwrap());
        Ok::<_, Error>((count + 1).to_string())
    };
    client.update("cars", "count", next).await.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_with_an_id_is_stored_once_and_its_copy_has_no_id_of_its_own() {
    let (broker, client) = start().await;
    let record = NewRecord::to("plain").key("a").value("1");
    let first = client.publish([record.id("x")]).await.unwrap()[0];
    let again = client.publish([record.id("x"), record.id("y"), record.into()]).await.unwrap();
    let found: Vec<_> = again.iter().map(|it| (it.partition, it.offset, it.is_duplicate)).collect();
    assert!(!first.is_duplicate);
    assert_eq!(found, [(first.partition, 0, true), (first.partition, 1, false), (first.partition, 2, false)]);

    let reused = client.publish([record.value("2").id("x")]).await.unwrap_err();
    assert_eq!((reused.reason(), reused.is_conflict()), (Some(Reason::IdReused), false));

    let received = client.history("plain", "a").build().next().await.unwrap().unwrap().record;
    assert_eq!(received.id(), Some("x"));
    let headers = received.headers.iter();
    let headers: Vec<_> = headers
        .map(|it| NewHeader { key: str::from_utf8(&it.key).unwrap(), value: it.value.as_deref() })
        .collect();
    let copies = client.publish([record.headers(&headers).into(), record.id("z")]).await.unwrap();
    assert!(!copies[0].is_duplicate);
    assert_eq!(broker.ok("consume plain -e"), "1\n".repeat(5));

    for records in [[record, record.partition(0)], [record, car("1")]] {
        assert_eq!(client.publish(records).await.unwrap_err().kind(), ErrorKind::Invalid);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_writes_nothing_and_has_the_current_version() {
    let (broker, client) = start().await;
    let booking = [car("a").id("1"), car("b").id("2")];
    let booked = client.publish_if(None, booking).await.unwrap();
    assert_eq!(client.get("cars", "car").await.unwrap().unwrap().version, booked.version);
    assert!(client.publish_if(None, booking).await.unwrap().positions.iter().all(|it| it.is_duplicate));

    let conflict = client.publish_if(None, [car("c")]).await.unwrap_err();
    assert!(conflict.is_conflict() && !conflict.is_retriable(), "{conflict:?}");
    assert_eq!(conflict.current_version(), Some(&*booked.version));

    client.publish_if(Some(&booked.version), [NewRecord::tombstone("cars", "car")]).await.unwrap();
    let conflict = client.publish_if(Some(&booked.version), [car("d")]).await.unwrap_err();
    assert_eq!((conflict.is_conflict(), conflict.current_version()), (true, None));
    assert!(!client.publish_if(Some(""), [car("e")]).await.unwrap_err().is_conflict());
    assert_eq!(broker.ok("consume cars -e"), "a\nb\n\n");

    let unchecked = client.publish_if(None, [NewRecord::to("plain").key("a").value("1")]).await.unwrap_err();
    assert_eq!(unchecked.reason(), Some(Reason::CannotCheck));
}

#[tokio::test(flavor = "multi_thread")]
async fn sixteen_concurrent_updates_of_a_counter_are_each_applied_once() {
    let (broker, client) = start().await;
    let mut tasks = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let client = client.clone();
        tasks.spawn(
            async move { [increment(&client).await, increment(&client).await, increment(&client).await] },
        );
    }

    let mut counts = wait::done("the updates", tasks.join_all()).await.concat();
    counts.sort_unstable();
    assert_eq!(counts, Vec::from_iter(1..=48));
    assert_eq!(broker.ok("consume cars -e").lines().count(), 48);
}
