//! Decides what a failed read means for a stream, and words the errors that end one.
//!
//! An error is `retriable` exactly if the client should open another stream.

use caudal_broker_api::access::Allowed;
use caudal_broker_api::errors::{Failed, Refusal, invalid, partition_error};
use caudal_proto::v1::{self, PartitionError, Reason};
use tonic::Status;

use super::decode::Problem;
use super::options::Options;

/// The next offset of a partition.
pub(super) struct Place<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub offset: i64,
}

pub(super) enum Verdict {
    Retry,
    Skip(v1::SkippedRange),
    End(PartitionError),
}

fn error(reason: Reason, retriable: bool, message: String) -> PartitionError {
    PartitionError { reason: reason.into(), message, retriable, ..PartitionError::default() }
}

impl Place<'_> {
    /// Names this place in the message and the metadata of an error.
    fn locate(&self, mut error: PartitionError, message: &str) -> PartitionError {
        let Place { topic, partition, offset } = self;
        error.message = format!("partition {topic}:{partition} at offset {offset}: {message}");
        error.metadata.insert("topic".to_owned(), (*topic).to_owned());
        error.metadata.insert("partition".to_owned(), partition.to_string());
        error.metadata.insert("offset".to_owned(), offset.to_string());
        error
    }

    fn skip(&self, last_offset: i64, lost: bool) -> Verdict {
        let topic = self.topic.to_owned();
        Verdict::Skip(v1::SkippedRange {
            topic,
            partition: self.partition,
            first_offset: self.offset,
            last_offset,
            lost,
        })
    }
}

pub(super) fn judge(options: &Options, place: &Place<'_>, problem: Problem) -> Verdict {
    let seek = "stop the group's members, and move its offset with `caudal group seek`";
    match problem {
        Problem::Fetch(error) => judge_fetch(options.skip_deleted, place, *error, seek),
        Problem::TooLarge { offset, bytes } => {
            let message = format!(
                "the record takes {bytes} bytes, and max_record_bytes is {}: raise that and the channel's receive limit",
                options.message_bytes
            );
            let error = error(Reason::MessageTooLarge, false, String::new());
            Verdict::End(Place { offset, ..*place }.locate(error, &message))
        }
        Problem::Undecodable(why) => {
            let message = format!("the producer's batch cannot be decoded ({why}): to skip it, {seek}");
            Verdict::End(place.locate(error(Reason::CorruptBatch, false, String::new()), &message))
        }
    }
}

fn judge_fetch(skip_deleted: bool, place: &Place<'_>, error: PartitionError, seek: &str) -> Verdict {
    let number = |name: &str| error.metadata.get(name).and_then(|value| value.parse::<i64>().ok());
    let is_remote = error.metadata.get("storage").is_some_and(|storage| storage == "remote");
    let message = match (error.reason(), number("log_start"), number("last_offset")) {
        (Reason::OffsetOutOfRange, Some(log_start), _) if place.offset < log_start => {
            if skip_deleted {
                return place.skip(log_start - 1, false);
            }
            format!(
                "the records before offset {log_start} were deleted unread: to continue there, set skip_deleted, or {seek}"
            )
        }
        (Reason::OffsetOutOfRange, ..) => format!("the group's offset is beyond the end of the log: {seek}"),
        // A damaged object may still be restored.
        (Reason::DataDamaged, _, Some(last)) if place.offset <= last && !is_remote => {
            if skip_deleted {
                return place.skip(last, true);
            }
            format!(
                "the records up to offset {last} are lost: to continue after them, set skip_deleted, or {seek}"
            )
        }
        (Reason::DataDamaged, ..) => error.message.clone(),
        // The stream checks permissions itself, and the assignment shows if a topic is deleted.
        _ => return Verdict::Retry,
    };
    Verdict::End(place.locate(error, &message))
}

/// Whether a heartbeat or a commit may succeed later.
pub(super) fn is_transient(error: &PartitionError) -> bool {
    error.retriable || matches!(error.reason(), Reason::NotCoordinator | Reason::NotLeader | Reason::Internal)
}

pub(super) fn ends_membership(error: &PartitionError) -> bool {
    matches!(error.reason(), Reason::UnknownMember | Reason::FencedMemberEpoch | Reason::FencedInstance)
}

/// The error with which a stream ends after a rejected heartbeat, commit or permission check.
pub(super) fn after_rejection(error: PartitionError) -> PartitionError {
    // A new stream has a new membership, starts at the committed offsets, and may have a new token.
    let is_temporary = ends_membership(&error)
        || is_transient(&error)
        || matches!(
            error.reason(),
            Reason::NotAuthenticated | Reason::NotAssigned | Reason::OffsetOutOfRange
        );
    if !is_temporary {
        return error;
    }
    PartitionError { message: format!("{}; open a new stream", error.message), retriable: true, ..error }
}

pub(super) fn check_access(checked: Result<Allowed, Refusal>) -> Result<(), PartitionError> {
    checked.map(drop).map_err(|refusal| after_rejection(partition_error(&refusal)))
}

pub(super) fn broker_leaves() -> PartitionError {
    let message =
        "this broker is shutting down or has withdrawn: open a new stream, which should reach another broker";
    error(Reason::ShuttingDown, true, message.to_owned())
}

pub(super) fn no_coordinator(last: Option<&PartitionError>) -> PartitionError {
    let why = last.map_or("it does not respond", |error| &error.message);
    error(
        Reason::LeaderNotReady,
        true,
        format!("cannot reach the group's coordinator ({why}): open a new stream"),
    )
}

pub(super) fn not_committed(why: &str) -> PartitionError {
    let message =
        format!("the last acknowledgements may not be committed, so their records may be repeated: {why}");
    error(Reason::UnknownOutcome, true, message)
}

pub(super) fn not_acknowledged(place: &Place<'_>, sequence: u64, timeout_ms: u32) -> PartitionError {
    let message = format!(
        "the record with sequence number {sequence} was not acknowledged within {timeout_ms} ms: send `done`, or raise \
         ack_timeout_ms"
    );
    place.locate(error(Reason::TimedOut, false, String::new()), &message)
}

/// The request stream has failed. The broker's own rejections have details; tonic's are about bytes that are no valid message.
pub(super) fn broken_request(status: Status) -> PartitionError {
    if status.details().is_empty() {
        return partition_error(&invalid("request", status.message()));
    }
    Failed::There(Box::new(status)).error()
}

#[cfg(test)]
mod tests {
    use caudal_broker_base::ids::Offset;

    use super::*;

    /// The verdicts at offset 5, without and with `skip_deleted`.
    fn verdicts(refusal: &Refusal) -> [String; 2] {
        let place = Place { topic: "t", partition: 1, offset: 5 };
        [false, true].map(|skips| match judge_fetch(skips, &place, partition_error(refusal), "seek") {
            Verdict::Retry => "retry".to_owned(),
            Verdict::Skip(range) => {
                format!("skip {}..={}, {}", range.first_offset, range.last_offset, range.lost)
            }
            Verdict::End(error) => {
                assert!(
                    !error.retriable && error.message.starts_with("partition t:1 at offset 5: "),
                    "{error:?}"
                );
                format!("{:?}", error.reason())
            }
        })
    }

    #[test]
    fn only_records_that_are_gone_for_good_are_skipped_and_only_on_request() {
        let log = |start, end| Refusal::OffsetOutOfRange {
            offset: Offset(5),
            log_start: Offset(start),
            high_watermark: Offset(end),
        };
        let (first, last) = (Offset(3), Offset(7));
        assert_eq!(verdicts(&log(9, 20)), ["OffsetOutOfRange", "skip 5..=8, false"]);
        assert_eq!(verdicts(&log(0, 2)), ["OffsetOutOfRange"; 2]);
        assert_eq!(verdicts(&Refusal::DataDamaged { first, last }), ["DataDamaged", "skip 5..=7, true"]);
        assert_eq!(verdicts(&Refusal::LossAccepted { first, last }), ["DataDamaged", "skip 5..=7, true"]);
        assert_eq!(verdicts(&Refusal::LeaderNotReady), ["retry"; 2]);
        assert_eq!(verdicts(&Refusal::RemoteUnavailable { why: String::new() }), ["retry"; 2]);
    }
}
