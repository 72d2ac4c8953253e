//! The parameters that select records, which the list, its live tail and its downloads share.

use std::ops::Range;

use caudal_broker_api::errors::shown;

use super::coverage;
use crate::call::Call;
use crate::limits::RECORDS_PER_PAGE;
use crate::reply::Failure;
use crate::scan::filter::Filter;
use crate::scan::{Cursor, Origin, Query};
use crate::url::Url;

/// All except those of paging.
const NAMES: [&str; 8] = ["from", "offset", "time", "partition", "q", "match", "in", "uncommitted"];

pub(super) fn query(call: &Call) -> Result<Query, Failure> {
    let parameters = &call.parameters;
    let origin = match parameters.text("from") {
        "oldest" => Origin::Oldest,
        "offset" => Origin::Offset(parameters.required("offset", "offset")?),
        "time" => Origin::Time(parameters.time("time", call.now_ms())?),
        _ => Origin::Newest,
    };
    Ok(Query {
        cursor: Cursor::parse(parameters.text("cursor"))?,
        earlier: coverage::earlier(parameters)?,
        partitions: partitions(parameters.text("partition").trim())?,
        filter: Filter::parse(parameters.text("q"), parameters.text("match"), parameters.text("in"))?,
        uncommitted: parameters.get("uncommitted").is_some(),
        ..Query::new(origin, RECORDS_PER_PAGE)
    })
}

/// One partition, or a range that includes both ends: `3`, `0-9`.
fn partitions(text: &str) -> Result<Option<Range<i32>>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    let (first, last) = text.split_once(['-', '–']).unwrap_or((text, text));
    let number = |text: &str| text.trim().parse::<u16>().ok().map(i32::from);
    let range = number(first)
        .zip(number(last))
        .map(|(first, last)| first..last + 1)
        .filter(|range| !range.is_empty());
    let invalid =
        || format!("{:?} is not a valid partition: enter a number, or a range such as 0-9", shown(text));
    range.map(Some).ok_or_else(|| Failure::invalid(invalid()))
}

/// A page of the topic with the request's selection.
pub(super) fn url(call: &Call, page: &str) -> Url {
    call.options.topic_url(&call.topic, page).keeping(&call.parameters, &NAMES)
}

pub(super) fn url_without(call: &Call, page: &str, left_out: &str) -> Url {
    let names: Vec<_> = NAMES.into_iter().filter(|name| *name != left_out).collect();
    call.options.topic_url(&call.topic, page).keeping(&call.parameters, &names)
}

#[test]
fn partitions_are_a_number_or_a_range() {
    assert_eq!(["", "3", "0 - 9"].map(partitions), [Ok(None), Ok(Some(3..4)), Ok(Some(0..10))]);
    for wrong in ["-1", "3-", "4-3", "x", "1,2", "2147483647"] {
        assert!(partitions(wrong).is_err(), "{wrong}");
    }
}
