//! Writes the page of metrics: all values are read first.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use caudal_broker_node::ShardStats;
use caudal_broker_runtime::host::process;
use caudal_broker_runtime::host::process::DiskReading;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;
use tokio::time::timeout;

use super::families as f;
use super::monitor::{Monitor, RunningBroker};
use super::writer::Writer;
use caudal_broker_api::limits::HTTP_WAIT_MS;

mod balancer;
mod budgets;
mod cluster;
mod compaction;
mod disk_budget;
mod expected;
mod groups;
mod partitions;
mod queues;
mod requests;
mod tiering;
mod transactions;

/// How detailed the page is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// With a series for each partition.
    Partitions,
    /// Without such series: a broker may have ten thousand partitions.
    Topics,
}

/// What the page is written from.
struct MetricsInput {
    state: Arc<Monitor>,
    detail: Detail,
    /// Of the shards that answered in time.
    stats: Vec<ShardStats>,
    disk: Option<DiskReading>,
}

/// The page. Values that do not arrive in time are left out.
pub(crate) async fn make(state: &Arc<Monitor>, detail: Detail) -> String {
    let wait = Duration::from_millis(HTTP_WAIT_MS);
    let (mut stats, mut disk) = (Vec::new(), None);
    if let Some(broker) = state.running() {
        stats = broker.handle.all_stats(wait).await;
        balancer::omit_surplus_followers(broker, &mut stats);
        let root = broker.root.clone();
        let looked = tokio::task::spawn_blocking(move || process::disk(&root));
        disk = timeout(wait, looked).await.ok().and_then(|looked| looked.ok().flatten());
    }
    let input = MetricsInput { state: Arc::clone(state), detail, stats, disk };
    // Ten thousand partitions take a while: a blocking thread writes them, so that other requests are answered meanwhile.
    let written = tokio::task::spawn_blocking(move || write(input)).await;
    written.unwrap_or_else(|error| {
        tracing::error!("cannot generate the metrics page: {error}");
        String::new()
    })
}

fn write(input: MetricsInput) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(input));
    let mut page = String::new();
    // Writing to a string does not fail.
    let _ = prometheus_text::encode(&mut page, &registry);
    page
}

impl fmt::Debug for MetricsInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetricsInput").field("detail", &self.detail).finish_non_exhaustive()
    }
}

impl Collector for MetricsInput {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut writer = Writer::new(encoder);
        self.process(&mut writer)?;
        requests::write(&self.state.meters, &mut writer)?;
        if let Some(broker) = self.state.running() {
            partitions::traffic(broker, &mut writer)?;
            requests::write_webhooks(broker, &mut writer)?;
            cluster::write(broker, &self.stats, &mut writer)?;
            balancer::write(broker, &self.stats, &mut writer)?;
            budgets::write(broker, &self.state.meters, &self.stats, &mut writer)?;
            disk_budget::write(&self.state.meters.disk_budget, &mut writer)?;
            partitions::write(broker, &self.stats, self.detail, &mut writer)?;
            compaction::write(broker, &self.state.meters.cleaner, &mut writer)?;
            tiering::write(broker, &self.state.meters.uploads, self.state.clock.now().wall_ms, &mut writer)?;
            groups::write(broker, &self.state.meters.groups, &mut writer)?;
            queues::write(broker, &self.state.meters.groups, &mut writer)?;
            transactions::write(&self.stats, self.state.clock.now().wall_ms, &mut writer)?;
        }
        Ok(())
    }
}

impl MetricsInput {
    fn process(&self, writer: &mut Writer<'_>) -> fmt::Result {
        let labels = [("version", env!("CARGO_PKG_VERSION")), ("build", caudal_broker_api::server::build())];
        writer.family(&f::BUILD, |samples| samples.add(&labels, 1.0))?;
        let broker: Option<&RunningBroker> = self.state.running();
        writer.family(&f::BROKER, |samples| {
            let Some(broker) = broker else { return Ok(()) };
            let Some(node) = broker.views.node() else { return Ok(()) };
            samples.add(&[("cluster", &*broker.cluster), ("node", &node.to_string())], 1.0)
        })?;
        writer.one(&f::UPTIME, self.state.clock.micros() as f64 / 1e6)?;
        writer.one(&f::READY, f64::from(u8::from(self.state.readiness().is_ok())))?;
        writer.family(&f::CLOCK_AHEAD, |samples| {
            let own = broker.and_then(|broker| broker.views.node());
            let mut clocks = self.state.clock.ahead().into_iter();
            clocks.try_for_each(|(node, ahead_ms)| match node.or(own) {
                Some(node) => samples.add(&[("node", node.to_string())], ahead_ms as f64 / 1e3),
                None => Ok(()),
            })
        })?;
        writer.perhaps(&f::TLS_EXPIRY, self.state.tls.expires().map(|time| time.as_secs() as f64))?;
        let process = process::read();
        writer.perhaps(&f::CPU, process.map(|process| process.cpu_seconds))?;
        writer.perhaps(&f::RESIDENT, process.map(|process| process.resident_bytes as f64))?;
        writer.perhaps(&f::ANONYMOUS, process.map(|process| process.anonymous_bytes as f64))?;
        writer.perhaps(&f::OPEN_FILES, process.map(|process| process.open_files as f64))?;
        let most = process.and_then(|process| process.open_files_max);
        writer.perhaps(&f::OPEN_FILES_MAX, most.map(|most| most as f64))?;
        writer.perhaps(&f::THREADS, process.map(|process| process.threads as f64))?;
        writer.perhaps(&f::DISK_SIZE, self.disk.map(|disk| disk.size_bytes as f64))?;
        writer.perhaps(&f::DISK_FREE, self.disk.map(|disk| disk.free_bytes as f64))
    }
}

/// A sum of each budget, counter or state by its label.
type Sums = BTreeMap<&'static str, f64>;

/// Samples with one label.
fn labelled(writer: &mut Writer<'_>, family: &f::Family, label: &str, sums: &Sums) -> fmt::Result {
    writer.family(family, |samples| {
        sums.iter().try_for_each(|(value, sum)| samples.add(&[(label, *value)], *sum))
    })
}
