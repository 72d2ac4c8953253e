//! The sums over the partitions of a topic. Only leaders report their partitions, so a sum may be a lower bound, or unknown.

use caudal_broker_api::topics::Topic;
use caudal_display::size::show_size;
use caudal_display::total::Total;
use caudal_proto::v1;
use maud::{Markup, html};

use crate::view::text::{bounded, byte_rate, count};

#[derive(Clone, Copy)]
pub(super) struct Totals {
    records: u64,
    bytes: u64,
    rates: v1::Rates,
    pub is_partial: bool,
}

impl Totals {
    pub(super) fn new(topic: &Topic, statistics: Option<&v1::TopicStatistics>) -> Totals {
        Totals {
            records: statistics.map_or(0, |it| it.records),
            bytes: statistics.map_or(0, |it| it.bytes),
            rates: statistics.and_then(|it| it.rates).unwrap_or_default(),
            is_partial: statistics.is_none_or(|it| (it.partitions as usize) < topic.partitions.len()),
        }
    }

    /// A number that covers the same partitions.
    pub(super) fn of(self, value: u64) -> Total {
        Total::exact(value).partial_if(self.is_partial)
    }

    pub(super) fn records(self) -> Markup {
        bounded(self.of(self.records), count)
    }

    pub(super) fn size(self) -> Markup {
        self.size_of(self.bytes)
    }

    pub(super) fn size_of(self, bytes: u64) -> Markup {
        bounded(self.of(bytes), |bytes| show_size(bytes.unsigned_abs()))
    }

    pub(super) fn produced(self) -> Markup {
        self.rate(self.rates.produced_bytes)
    }

    pub(super) fn fetched(self) -> Markup {
        self.rate(self.rates.fetched_bytes)
    }

    fn rate(self, bytes: f32) -> Markup {
        let rate = bounded(self.of(bytes.round() as u64), |bytes| byte_rate(bytes as f64));
        html! { span.faint[bytes == 0.0] { (rate) } }
    }
}
