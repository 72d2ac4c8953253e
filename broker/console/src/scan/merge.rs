//! Merges the records of several partitions by timestamp, and decides what to fetch next. It performs no I/O.

use std::ops::Range;

use caudal_proto::batch::Record;
use caudal_proto::v1;

use super::filter::Filter;
use super::lane::Lane;
use crate::limits::FETCH_BYTES;

#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub backwards: bool,
    pub filter: Option<Filter>,
    /// The scan ends when it has found this many records.
    pub limit: usize,
}

pub(super) struct Budget {
    /// The bytes that were read, after decompression.
    pub bytes: usize,
    pub bytes_max: usize,
    pub timer: Box<dyn Fn() -> bool + Send>,
}

impl Budget {
    pub(super) fn is_late(&self) -> bool {
        (self.timer)()
    }

    pub(super) fn is_spent(&self) -> bool {
        self.bytes >= self.bytes_max || self.is_late()
    }
}

pub(super) struct Merge {
    pub lanes: Vec<Lane>,
    /// Each with its partition.
    pub records: Vec<(i32, Record)>,
    pub budget: Budget,
    plan: Plan,
    /// The lanes of the last fetch, in the order of its items.
    fetched: Vec<usize>,
}

impl Merge {
    pub(super) fn new(ranges: Vec<(i32, Range<i64>)>, plan: Plan, budget: Budget) -> Merge {
        let count = ranges.iter().filter(|(_, range)| !range.is_empty()).count().max(1);
        let lanes = ranges.into_iter().map(|(partition, range)| Lane::new(partition, range, &plan, count));
        Merge { lanes: lanes.collect(), records: Vec::new(), budget, plan, fetched: Vec::new() }
    }

    /// The items of the next fetch, without their topic; none if the scan has ended.
    pub(super) fn next_fetch(&mut self) -> Vec<v1::FetchItem> {
        let must_stop = self.must_stop();
        self.take_records(must_stop);
        self.fetched.clear();
        if !must_stop && self.records.len() < self.plan.limit {
            self.fetched.extend((0..self.lanes.len()).filter(|at| self.lanes[*at].needs_fetch()));
            self.fetched.sort_by_key(|at| self.lanes[*at].rank());
        }
        let mut bytes = 0;
        let items = self.fetched.iter().map(|at| &self.lanes[*at]).map_while(|lane| {
            bytes += lane.fetch_bytes;
            (bytes <= FETCH_BYTES).then(|| v1::FetchItem {
                partition: Some(lane.partition),
                offset: lane.fetch_offset(),
                max_bytes: lane.fetch_bytes,
                ..v1::FetchItem::default()
            })
        });
        items.collect()
    }

    pub(super) fn accept(&mut self, results: &[v1::FetchResult]) {
        for (at, result) in std::mem::take(&mut self.fetched).into_iter().zip(results) {
            if self.must_stop() {
                break;
            }
            self.lanes[at].accept(result, &self.plan, &mut self.budget);
        }
    }

    /// A scan exceeds its budget if it has not advanced yet: otherwise, continuing it would never get further.
    fn must_stop(&self) -> bool {
        self.budget.is_spent() && self.lanes.iter().any(Lane::has_advanced)
    }

    /// Takes records until a lane must be read first. At the end, lanes that were not read far enough are passed over.
    fn take_records(&mut self, is_end: bool) {
        while self.records.len() < self.plan.limit {
            let lanes = self.lanes.iter_mut().filter(|lane| !(is_end && lane.matches.is_empty()));
            let first = lanes.filter_map(|lane| Some((lane.rank()?, lane))).min_by_key(|(rank, _)| *rank);
            let Some(next) = first.and_then(|(_, lane)| Some((lane.partition, lane.matches.pop_front()?)))
            else {
                return;
            };
            self.records.push(next);
        }
    }
}

#[cfg(test)]
mod tests;
