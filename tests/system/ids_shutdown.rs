//! A rolling restart duplicates nothing, even for callers that retry records without ids.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use caudal_harness::suite::size;
use caudal_harness::wait::{self, PATIENCE};
use caudal_harness::{Cluster, Fixture};
use caudal_tests::access::{Grpc, TOPIC};
use caudal_tests::http::status;
use caudal_tests::stream_service::numbered;
use tokio::runtime::Runtime;

const PARTITIONS: usize = 12;

/// A request spans several partitions and brokers, so a failure of any of them would leave it partly written.
const RECORDS_PER_REQUEST: usize = 8;

/// The callers' shared state. Each record is its number.
#[derive(Default)]
struct Load {
    next_number: AtomicUsize,
    is_over: AtomicBool,
}

/// Ends the load when the test has finished or failed.
struct Running<'a>(&'a Load);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

impl Load {
    /// Sends each request to its own broker first, and after a failure to the next one. Returns the failures.
    fn call(&self, own: usize, send: impl Fn(usize, Vec<usize>) -> Result<(), String>) -> BTreeSet<String> {
        let mut failures = BTreeSet::new();
        while !self.is_over.load(Ordering::Relaxed) {
            let first = self.next_number.fetch_add(RECORDS_PER_REQUEST, Ordering::Relaxed);
            let mut brokers = (0..3).cycle().skip(own);
            wait::until("a broker stores the request", || {
                let result =
                    send(brokers.next().unwrap(), Vec::from_iter(first..first + RECORDS_PER_REQUEST));
                failures.extend(result.clone().err());
                wait::that(result, Result::is_ok)
            })
            .unwrap();
            wait::pause(Duration::from_millis(1));
        }
        failures
    }

    fn wait_for_requests(&self) {
        let goal = self.next_number.load(Ordering::Relaxed) + 100 * RECORDS_PER_REQUEST;
        wait::until("the callers make progress", || {
            wait::that(self.next_number.load(Ordering::Relaxed), |next| *next >= goal)
        });
    }
}

fn post(address: &str, numbers: &[usize]) -> io::Result<String> {
    let body: String = numbers.iter().map(|number| format!("{{\"n\":{number}}}\n")).collect();
    let request = format!(
        "POST /v1/topics/{TOPIC}/records?key_field=n HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\
         Content-Type: application/x-ndjson\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(request.as_bytes())?;

    let mut response = String::new();
    stream.read_to_string(&mut response).map(|_| response)
}

fn restart_each(cluster: &mut Cluster, load: &Load) {
    for index in (0..3).cycle().take(size(6, 30)) {
        // A restarted broker regains its leaderships only after 30 s.
        let node = cluster.brokers[index].node();
        for partition in [index, index + 3] {
            wait::until("the broker leads", || {
                Ok(cluster
                    .run(format!("cluster transfer-leader {TOPIC}:{partition} --to {node}"))
                    .success()?)
            });
        }
        load.wait_for_requests();

        assert!(cluster.brokers[index].stop().unwrap().success());
        cluster.restart(&[index]);
        cluster.wait_until_healthy();
    }
}

#[test]
fn a_rolling_restart_duplicates_no_record_of_callers_that_retry() {
    let mut cluster =
        Fixture::new().setting("shards=2").topic(format!("{TOPIC} -p {PARTITIONS} -r 3")).cluster(3);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let clients = Vec::from_iter(cluster.brokers.iter().map(|broker| Grpc::over(broker.channel())));
    let addresses = Vec::from_iter(cluster.brokers.iter().map(|broker| broker.address().to_owned()));

    let publish = |broker: usize, numbers: Vec<usize>| {
        let call = clients[broker].publish(TOPIC, numbers.into_iter().map(numbered).collect());
        runtime.block_on(call).map(drop).map_err(|status| status.message().to_owned())
    };
    let write = |broker: usize, numbers: Vec<usize>| match post(&addresses[broker], &numbers) {
        Ok(response) if status(&response) == 200 => Ok(()),
        Ok(response) => Err(response.lines().last().unwrap_or_default().to_owned()),
        Err(error) => Err(error.to_string()),
    };

    let load = &Load::default();
    let failures: BTreeSet<String> = std::thread::scope(|scope| {
        let running = Running(load);
        let mut callers = Vec::new();
        for own in [0, 1, 2, 0, 1, 2] {
            callers.push(scope.spawn(move || load.call(own, publish)));
            callers.push(scope.spawn(move || load.call(own, write)));
        }
        restart_each(&mut cluster, load);

        drop(running);
        callers.into_iter().flat_map(|caller| caller.join().unwrap()).collect()
    });

    let stored = cluster.ok(format!(r"consume {TOPIC} -e -f %k\n"));
    let distinct = BTreeSet::from_iter(stored.lines()).len();
    let sent = load.next_number.load(Ordering::Relaxed);
    assert_eq!((stored.lines().count(), distinct), (sent, sent), "{failures:#?}");
    assert!(!failures.is_empty(), "no caller has noticed a restart");
}
