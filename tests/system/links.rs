//! Health names missing connections between brokers that otherwise reach each other.

mod addresses;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use caudal_harness::{Fixture, wait};
use caudal_proto::peer::{Class, Hello};
use caudal_tests::console::assert_page;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

/// Passes a connection on to a peer listener, unless it is for bulk traffic and that is blocked.
async fn forward(mut from: TcpStream, to: String, blocks_bulk: bool) -> io::Result<()> {
    let length = from.read_u32().await?;
    let mut hello = vec![0; length as usize];
    from.read_exact(&mut hello).await?;
    if blocks_bulk && Hello::decode(&hello[..])?.class() == Class::Bulk {
        return Ok(());
    }
    let mut to = TcpStream::connect(to).await?;
    from.set_nodelay(true)?;
    to.set_nodelay(true)?;
    to.write_all(&[&length.to_be_bytes()[..], &hello].concat()).await?;
    copy_bidirectional(&mut from, &mut to).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn health_names_missing_links_until_they_connect() {
    let mut cluster = Fixture::new().setting("shards=2").cluster(3);
    let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let advertise = format!("peer.advertise={}", proxy.local_addr().unwrap());
    let target = cluster.brokers[2].ready("peer").unwrap().to_owned();
    let is_blocking = Arc::new(AtomicBool::new(true));
    let blocks = Arc::clone(&is_blocking);
    tokio::spawn(async move {
        while let Ok((connection, _)) = proxy.accept().await {
            tokio::spawn(forward(connection, target.clone(), blocks.load(Ordering::SeqCst)));
        }
    });
    cluster.brokers[2].stop().unwrap();
    cluster.brokers[2].restart_with(&[&advertise]).unwrap();

    let text = format!("2 of 8 connections to node {} are missing", cluster.brokers[2].node());
    wait::until("health fails, and names the links", || {
        let health = wait::that(cluster.run("cluster health"), |health| health.code == 1)?;
        wait::contains(wait::contains(health.stdout, "links-missing")?, &text)
    });
    assert_page(&cluster.brokers[0], "/", &text.replace("node", "broker"));

    is_blocking.store(false, Ordering::SeqCst);
    cluster.wait_until_healthy();
}
