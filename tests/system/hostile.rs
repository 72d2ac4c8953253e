//! Thousands of connections that send nothing: other clients are served.

use std::io::Read;
use std::net::{Ipv4Addr, TcpStream};

use caudal_harness::wait;
use caudal_proto::v1::FetchFormat;
use caudal_tests::api::{Api, Stage};
use caudal_tests::hostile::still_serves;
use caudal_tests::http::scrape;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Silent connections; the descriptors of both ends must fit what the system allows.
const SILENT: usize = 10_000;

/// What one of them may cost the broker: a quarter of the buffers of an HTTP/2 connection.
const SILENT_BYTES_MAX: u64 = 3 << 10;

/// What the broker's memory may grow by without them.
const NOISE_BYTES: u64 = 4 << 20;

/// Raises this process's limit of open files as far as it may; says how many silent connections fit.
fn silent_connections() -> usize {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum })
        .expect("up to the hard limit is allowed");
    let files = limit.maximum.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX);
    SILENT.min(files.saturating_sub(1000))
}

fn open_files(pid: u32) -> usize {
    std::fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
}

fn is_closed(mut stream: &TcpStream) -> bool {
    stream.set_nonblocking(true).expect("a socket can be set so");
    let closed = matches!(stream.read(&mut [0; 1]), Ok(0));
    stream.set_nonblocking(false).expect("a socket can be set so");
    closed
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_that_say_nothing_cost_little_keep_nobody_out_and_are_closed() {
    let stage = Stage::new().await;
    stage.api.create("t", 1, &[]).await;
    still_serves(&stage).await;
    let accepted = || scrape(&stage.broker)["caudal_connections_accepted_total"] as usize;
    let (earlier, memory, files) = (accepted(), stage.broker.memory(), open_files(stage.broker.pid()));
    let count = silent_connections();
    let silent: Vec<TcpStream> = (0..count)
        .map(|_| TcpStream::connect(stage.broker.address()).expect("it takes connections"))
        .collect();
    // Those beyond their client's share are closed at once. The share depends on the limit of open files.
    let closed = || silent.iter().filter(|stream| is_closed(stream)).count();
    wait::until("each connection is accepted or closed", || {
        wait::that(accepted() - earlier + closed(), |handled| *handled >= count)
    });
    let (grown, held) = (stage.broker.memory().saturating_sub(memory), accepted() - earlier);
    assert!(
        grown < NOISE_BYTES + held as u64 * SILENT_BYTES_MAX,
        "{held} silent connections cost {grown} bytes"
    );
    // Their own client may have no more, so this one comes from another address.
    let late = Api::connect_from(&stage.broker, Ipv4Addr::new(127, 0, 0, 2)).await;
    let receipt = late.send_values("t", 0, &["late"]).await;
    let fetched = late.fetch_now("t", 0, receipt.base_offset, FetchFormat::Batches).await;
    assert_eq!(fetched.high_watermark, receipt.base_offset + 1);
    still_serves(&stage).await;
    let received = |mut stream: TcpStream| {
        stream.set_read_timeout(Some(wait::PATIENCE)).unwrap();
        let read = stream.read(&mut [0; 1]).map_err(|error| error.kind());
        assert_ne!(read, Err(std::io::ErrorKind::WouldBlock), "a silent connection stays open");
        read.unwrap_or(0)
    };
    assert_eq!(silent.into_iter().map(received).sum::<usize>(), 0, "the broker answers only who speaks");
    wait::until("the broker has closed its sockets", || {
        wait::that(open_files(stage.pid()), |open| *open <= files + 100)
    });
    still_serves(&stage).await;
}
