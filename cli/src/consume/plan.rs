//! Computes from the typed offsets where each partition starts and stops.

use std::collections::BTreeMap;

use caudal_client::administration::topics::{EachPartition, ListedOffset, OffsetSpec};
use caudal_client::{Admin, Error, ErrorKind, Start};

use super::held::Held;
use super::last;
use crate::failure::Failure;
use crate::values::{Begin, OffsetRange, Until};

/// Where one partition starts and stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Course {
    pub(super) partition: i32,
    pub(super) start: Start,
    /// The first offset that is not read; `None` reads without an end.
    pub(super) stop: Option<i64>,
}

/// Computes this for the partitions of one topic. `now_ms` is when the command began. Also returns the partitions whose
/// read an open transaction ends early.
///
/// # Errors
/// Errors of looking up offsets; or a start after the end at which reading stops, because the command would print nothing and
/// not say why.
pub(super) async fn courses(
    admin: &Admin,
    topic: &str,
    partitions: &[i32],
    range: OffsetRange,
    exit_at_end: bool,
    held: &Held<'_>,
    now_ms: i64,
) -> Result<(Vec<Course>, Vec<i32>), Failure> {
    let look_up = async |spec| offsets(topic, admin.list_offsets(topic, partitions, spec).await?);
    let needs_end = exit_at_end || range.to.is_some() || matches!(range.from, Begin::BeforeEnd(_));
    let needs_start = matches!(range.from, Begin::BeforeEnd(_) | Begin::AfterStart(_));

    // The marks of each partition, and the partitions whose read an open transaction ends early.
    let look_up_marks = async |waits: bool| {
        let (ends, mut cut_short) = if needs_end {
            held.end_offsets(admin, topic, partitions, waits).await?
        } else {
            Default::default()
        };
        let ends = offsets(topic, ends)?;
        let starts = if needs_start { look_up(OffsetSpec::Start).await? } else { BTreeMap::new() };
        let stops = match range.to {
            Some(Until::Time(time)) => look_up(OffsetSpec::TimestampMs(time.resolve(now_ms))).await?,
            _ => BTreeMap::new(),
        };
        let marks_of = |partition: i32| Marks {
            start: starts.get(&partition).copied().flatten(),
            end: ends.get(&partition).copied().flatten(),
            stop: stops.get(&partition).copied().flatten(),
        };

        cut_short.retain(|&partition| marks_of(partition).is_limited_by_end(range, exit_at_end));
        let marks: Vec<Marks> = partitions.iter().copied().map(marks_of).collect();
        Ok::<_, Failure>((marks, cut_short))
    };

    // Only a range that reaches an open transaction waits for it.
    let (all_marks, cut_short) = match look_up_marks(false).await? {
        (_, cut_short) if !cut_short.is_empty() => look_up_marks(true).await?,
        found => found,
    };

    let mut last_records = BTreeMap::new();
    if let Begin::BeforeEnd(count) = range.from {
        let ranges = partitions.iter().copied().zip(all_marks.iter().map(|marks| marks.before_last(count)));
        last_records =
            last::starts(admin, topic, ranges.collect(), count.unsigned_abs(), held.isolation).await?;
    }

    let mut courses = Vec::with_capacity(partitions.len());
    for (&partition, marks) in partitions.iter().zip(all_marks) {
        let mut course = marks.course(partition, range, exit_at_end, now_ms);
        course.start = last_records.get(&partition).map_or(course.start, |offset| Start::Offset(*offset));
        if let Some((offset, end)) = marks.beyond(course) {
            let first = offsets(topic, admin.list_offsets(topic, &[partition], OffsetSpec::Start).await?)?;
            let first = first.get(&partition).copied().flatten().unwrap_or(0);
            // The same words as in the broker's error for a fetch at this offset.
            let valid = match first == end {
                true => format!("the partition is empty, and its next offset is {end}"),
                false => format!("the partition's first offset is {first}, and its next offset is {end}"),
            };
            return Err(Failure::refused(format!(
                "{topic}:{partition}: offset {offset} is out of range: {valid}; try -o start or -o end"
            )));
        }
        courses.push(course);
    }
    Ok((courses, cut_short))
}

/// The offsets that were looked up for one partition; only those that are needed.
#[derive(Debug, Clone, Copy, Default)]
struct Marks {
    start: Option<i64>,
    end: Option<i64>,
    /// The first record at or after the time at which to stop; `None` if there is none yet.
    stop: Option<i64>,
}

impl Marks {
    fn course(self, partition: i32, range: OffsetRange, exit_at_end: bool, now_ms: i64) -> Course {
        let first = self.start.unwrap_or(0);
        let end = self.end.unwrap_or(first);
        let start = match range.from {
            Begin::Start => Start::Start,
            Begin::End => self.end.map_or(Start::End, Start::Offset),
            Begin::At(offset) => Start::Offset(offset),
            Begin::AfterStart(count) => Start::Offset(first.saturating_add(count)),
            Begin::BeforeEnd(count) => Start::Offset(self.before_last(count).end),
            Begin::Time(time) => Start::TimestampMs(time.resolve(now_ms)),
        };
        let asked = match range.to {
            None => None,
            Some(Until::End) => Some(end),
            Some(Until::At(offset)) => Some(offset),
            // No record is that new, so everything that exists now is before that time.
            Some(Until::Time(_)) => Some(self.stop.unwrap_or(end)),
        };
        let stop = if exit_at_end { Some(asked.map_or(end, |asked| asked.min(end))) } else { asked };
        Course { partition, start, stop }
    }

    /// The offsets of the log except for the last `count`.
    fn before_last(self, count: i64) -> std::ops::Range<i64> {
        let first = self.start.unwrap_or(0);
        first..self.end.unwrap_or(first).saturating_sub(count).max(first)
    }

    /// Whether reading stops at the end, although the range would include later records.
    fn is_limited_by_end(self, range: OffsetRange, exit_at_end: bool) -> bool {
        let stop = match (range.to, self.stop) {
            (None, _) => return exit_at_end,
            (Some(Until::End), _) | (Some(Until::Time(_)), None) => return true,
            (Some(Until::At(stop)), _) | (Some(Until::Time(_)), Some(stop)) => stop,
        };

        // Without `-e`, the command waits for a later offset.
        exit_at_end && Some(stop) > self.end
    }

    /// If the start lies after the end: the start and the end. Only known if the end was looked up.
    fn beyond(self, course: Course) -> Option<(i64, i64)> {
        match (course.start, self.end) {
            (Start::Offset(offset), Some(end)) if offset > end => Some((offset, end)),
            _ => None,
        }
    }
}

fn offsets(topic: &str, answers: EachPartition<ListedOffset>) -> Result<BTreeMap<i32, Option<i64>>, Failure> {
    let named = |partition: i32, error: Error| match error.kind() {
        ErrorKind::Busy => Failure::from(error).about(format_args!("{topic}:{partition}")),
        _ => error.into(),
    };
    let offset = |(partition, answer): (i32, Result<ListedOffset, Error>)| match answer {
        Ok(found) => Ok((partition, found.offset)),
        Err(error) => Err(named(partition, error)),
    };
    answers.into_iter().map(offset).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MARKS: Marks = Marks { start: Some(10), end: Some(100), stop: Some(40) };

    fn course(marks: Marks, range: &str, exit_at_end: bool) -> (Start, Option<i64>) {
        let course = marks.course(3, range.parse().unwrap(), exit_at_end, 1_000_000);
        assert_eq!(course.partition, 3);
        (course.start, course.stop)
    }

    #[test]
    fn each_offset_has_its_course() {
        for (range, exit_at_end, expected) in [
            ("start", false, (Start::Start, None)),
            ("start", true, (Start::Start, Some(100))),
            ("end", true, (Start::Offset(100), Some(100))),
            ("17", false, (Start::Offset(17), None)),
            ("+5", false, (Start::Offset(15), None)),
            ("-5", false, (Start::Offset(95), None)),
            ("-500", false, (Start::Offset(10), None)),
            ("20:30", false, (Start::Offset(20), Some(30))),
            ("20:300", false, (Start::Offset(20), Some(300))),
            ("20:300", true, (Start::Offset(20), Some(100))),
            ("@-1s", false, (Start::TimestampMs(999_000), None)),
            ("@5:@-1s", false, (Start::TimestampMs(5), Some(40))),
        ] {
            assert_eq!(course(MARKS, range, exit_at_end), expected, "{range}");
        }
        assert_eq!(course(Marks::default(), "end", false), (Start::End, None));
        for (range, beyond) in [
            ("100", None),
            ("101", Some((101, 100))),
            ("+91", Some((101, 100))),
            ("end", None),
            ("@-1s", None),
        ] {
            let course = MARKS.course(3, range.parse().unwrap(), true, 1_000_000);
            assert_eq!(MARKS.beyond(course), beyond, "{range}");
        }
        assert_eq!(course(Marks { stop: None, ..MARKS }, "@5:@6", false), (Start::TimestampMs(5), Some(100)));
    }

    #[test]
    fn only_a_range_that_reaches_beyond_the_end_is_limited_by_it() {
        for (range, stop, exit_at_end, expected) in [
            ("-5", None, false, false),
            ("-5", None, true, true),
            ("start:end", None, false, true),
            ("0:100", None, true, false),
            ("0:101", None, true, true),
            ("0:101", None, false, false),
            ("@5:@6", None, false, true),
            ("@5:@6", Some(100), true, false),
            ("@5:@6", Some(101), true, true),
            ("@5:@6", Some(101), false, false),
        ] {
            let is_limited = Marks { stop, ..MARKS }.is_limited_by_end(range.parse().unwrap(), exit_at_end);
            assert_eq!(is_limited, expected, "{range} {stop:?} {exit_at_end}");
        }
    }
}
