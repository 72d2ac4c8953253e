//! Serves the progress of a migration as Prometheus metrics.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use caudal_transfer::migrate::{ProblemKind, Progress};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::clock;
use crate::context::Context;
use crate::failure::Failure;

/// Further connections wait, so that clients cannot use up the file descriptors that the copy needs.
const CONNECTIONS_MAX: usize = 64;

/// The time for a connection, which serves one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);

const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// The values of the label `kind`. The other kinds of problems are lag.
const FAILURES: [(&str, ProblemKind); 6] = [
    ("topic", ProblemKind::Stopped),
    ("group", ProblemKind::Group),
    ("queue", ProblemKind::Queue),
    ("user", ProblemKind::User),
    ("schema", ProblemKind::Schema),
    ("request", ProblemKind::Request),
];

/// A running server.
pub(super) struct Metrics(watch::Sender<Progress>);

impl Metrics {
    pub(super) async fn serve(context: &Context, address: &str) -> Result<Metrics, Failure> {
        let failure = |error| {
            Failure::refused(format!("cannot serve metrics at {address}: {error}; specify a free HOST:PORT"))
        };
        let listener = TcpListener::bind(address).await.map_err(failure)?;
        context
            .note(&format!("serving metrics at http://{}/metrics", listener.local_addr().map_err(failure)?));
        let (sender, progress) = watch::channel(Progress::default());
        tokio::spawn(accept(listener, progress));
        Ok(Metrics(sender))
    }

    pub(super) fn update(&self, progress: &Progress) {
        self.0.send_replace(progress.clone());
    }
}

async fn accept(listener: TcpListener, progress: watch::Receiver<Progress>) {
    let (started_ms, mut connections) = (clock::wall_ms(), JoinSet::new());
    loop {
        if connections.len() == CONNECTIONS_MAX {
            connections.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            sleep(PAUSE_AFTER_ERROR).await;
            continue;
        };
        let progress = progress.clone();
        let service = service_fn(move |request: Request<_>| {
            let mut response = Response::new("The metrics are at /metrics.\n".to_owned());
            match request.uri().path() {
                "/metrics" => *response.body_mut() = page(&progress.borrow(), started_ms, clock::wall_ms()),
                _ => *response.status_mut() = StatusCode::NOT_FOUND,
            }
            response
                .headers_mut()
                .insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let connection =
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        connections.spawn(timeout(CONNECTION_TIMEOUT, connection));
    }
}

/// Ages count up to the time of the scrape, so they also grow while the migration waits for a response.
fn page(progress: &Progress, started_ms: i64, now_ms: i64) -> String {
    let mut page = String::new();
    let mut family = |name: &str, help: &str, samples: Vec<(String, f64)>| {
        let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
        page += &format!("# HELP caudal_migrate_{name} {help}\n# TYPE caudal_migrate_{name} {kind}\n");
        for (labels, value) in samples {
            page += &format!("caudal_migrate_{name}{labels} {value}\n");
        }
    };
    let age = |time_ms: i64| (now_ms - time_ms).max(0) as f64 / 1000.0;
    let (single, topic) = (|value| vec![(String::new(), value)], |name: &str| format!("{{topic={name:?}}}"));
    let problems = |kind| progress.problems.iter().filter(move |problem| problem.kind == kind);
    let topics = || progress.by_topic.iter();

    let lags = topics().map(|it| (topic(&it.name), it.lag as f64));
    family("lag_records", "Offsets that are not copied yet.", lags.collect());
    let ages = topics().map(|it| (topic(&it.name), age(it.complete_ms.unwrap_or(it.started_ms))));
    family("lag_seconds", "Age of the latest state of the topic that is completely copied.", ages.collect());
    let mut incomplete: BTreeMap<_, _> = topics().map(|it| (topic(&it.name), 0.0)).collect();
    incomplete.extend(problems(ProblemKind::Stopped).filter_map(|it| Some((topic(it.topic.as_ref()?), 1.0))));
    family(
        "topic_incomplete",
        "1 if the topic or one of its partitions is not being copied.",
        Vec::from_iter(incomplete),
    );
    let positions = age(progress.positions_ms.unwrap_or(started_ms));
    family("positions_lag_seconds", "Age of the copied group and queue positions.", single(positions));
    let held = problems(ProblemKind::Transaction).count() as f64;
    family("held_by_transaction", "1 if an open transaction holds the positions back.", single(held));
    let failures = FAILURES.map(|(name, kind)| (format!("{{kind={name:?}}}"), problems(kind).count() as f64));
    family("failures", "Present failures.", failures.into());
    family("records_total", "Records copied.", single(progress.records as f64));
    family("bytes_total", "Bytes copied.", single(progress.bytes as f64));
    family(
        "skipped_offsets_total",
        "Offsets that the source deleted before they were copied.",
        single(progress.skipped as f64),
    );
    page
}
