//! Networks that fail silently: nothing is refused or reset, but nothing arrives.

use std::time::Duration;

use caudal_client::administration::topics::OffsetSpec;
use caudal_client::{Client, Codec, NewRecord, Start};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::fake::{Cluster, batch, soon};

/// An address for clients that leads to a broker over a connection that can be cut. Connections that exist then are dead for
/// ever, and neither side is told. New ones work.
async fn wire(target: String) -> (String, watch::Sender<usize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (cuts, _) = watch::channel(0);
    let heard = cuts.clone();
    tokio::spawn(async move {
        while let Ok((mut here, _)) = listener.accept().await {
            let (mut cuts, target) = (heard.subscribe(), target.clone());
            let before = *cuts.borrow_and_update();
            tokio::spawn(async move {
                let mut there = TcpStream::connect(&target).await.unwrap();
                let is_cut = async { cuts.wait_for(|cuts| *cuts > before).await.is_ok() };
                let is_cut = tokio::select! {
                    _ = tokio::io::copy_bidirectional(&mut here, &mut there) => false,
                    is_cut = is_cut => is_cut,
                };
                if is_cut {
                    // Both ends stay open.
                    std::future::pending::<()>().await;
                }
            });
        }
    });
    (address, cuts)
}

#[tokio::test]
async fn a_producer_goes_on_at_once_when_the_network_is_well_and_its_connection_is_not() {
    let cluster = Cluster::start(1).await;
    cluster.topic("t", 1);
    let behind = cluster.lock().addresses[0].clone();
    let (address, cuts) = wire(behind).await;
    cluster.lock().addresses[0].clone_from(&address);
    let client = Client::connect(&address).await.unwrap();
    // Much longer than the producer needs, but shorter than a connection needs to notice on its own.
    let patient = client.producer().delivery_timeout(Duration::from_secs(25)).build().await.unwrap();
    for value in ["a", "b", "c"] {
        let delivery = patient.send(NewRecord::to("t").value(value)).await.unwrap();
        soon("an outcome", delivery).await.unwrap();
        cuts.send_modify(|cuts| *cuts += 1);
    }
    assert_eq!(cluster.values("t", 0), ["a", "b", "c"]);
}

#[tokio::test]
async fn while_a_leader_is_silent_others_are_asked_who_leads() {
    let cluster = Cluster::start(2).await;
    for topic in ["t", "u", "v"] {
        cluster.topic(topic, 1);
        cluster.append(topic, 0, &batch(&["a", "b"], Codec::None));
    }
    // It accepts connections but never answers.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    cluster.lock().addresses.push(silent.local_addr().unwrap().to_string());
    let brokers = cluster.lock().addresses[..2].join(",");
    let client = Client::builder(&brokers).connect_timeout(Duration::from_secs(600)).connect().await.unwrap();
    let succeeds = async |topic: &str| {
        let calls = cluster.lock().metadata_calls;
        cluster.until("it is asked for, and asked about", |state| state.metadata_calls > calls + 1).await;
        cluster.move_leader(topic, 0, 1);
    };
    for topic in ["t", "u", "v"] {
        cluster.move_leader(topic, 0, 2);
    }

    let producer = client.producer().build().await.unwrap();
    let produce = async { producer.send(NewRecord::to("t").value("c")).await.unwrap().await.unwrap().offset };
    assert_eq!(soon("a receipt", async { tokio::join!(produce, succeeds("t")) }).await.0, Some(2));

    let mut consumer = client.consumer().build().await.unwrap();
    consumer.assign("u", 0, Start::Offset(1)).await.unwrap();
    let consume = async { consumer.next().await.unwrap().unwrap().offset };
    assert_eq!(soon("a record", async { tokio::join!(consume, succeeds("u")) }).await.0, 1);

    let admin = client.admin();
    let list =
        async { admin.list_offsets("v", &[0], OffsetSpec::End).await.unwrap().remove(0).1.unwrap().offset };
    assert_eq!(soon("an offset", async { tokio::join!(list, succeeds("v")) }).await.0, Some(2));
}
