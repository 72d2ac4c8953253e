//! Ranges of offsets that cannot be read, because stored bytes do not validate or no reader can decode them. They are reported,
//! skipped and counted.

use caudal_client::{Consumer, Error, ErrorKind, Start};

use crate::context::tell;
use crate::counted::counted;
use crate::failure::{Code, Failure, one_line};

/// How often a batch is fetched again if it was damaged on the way from a broker that has it intact. More failures than that
/// are no accident.
const FETCHED_AGAIN: u32 = 3;

/// What was skipped so far.
#[derive(Default)]
pub(super) struct Damage {
    ranges: u64,
    /// The batch that was last fetched again, and how often.
    again: Option<(String, i32, i64, u32)>,
}

impl Damage {
    /// Reports a range that cannot be read, and continues after it. Any other error ends the command.
    pub(super) async fn skip(&mut self, consumer: &mut Consumer, error: &Error) -> Result<(), Failure> {
        let Some((topic, partition, last)) = unreadable_place(error) else {
            let failure = Failure::from(error.clone());
            return Err(match place_of(error) {
                Some((topic, partition)) => failure.about(format!("{topic}:{partition}")),
                None => failure,
            });
        };
        if let Some(offset) = came_damaged(error)
            && self.may_come_whole(&topic, partition, offset)
        {
            consumer.seek(&topic, partition, Start::Offset(offset)).await?;
            return Ok(());
        }
        tell(&format!("error: {topic}:{partition}: {}", one_line(&error.to_string())));
        self.ranges += 1;
        consumer.seek(&topic, partition, Start::Offset(last + 1)).await?;
        Ok(())
    }

    fn may_come_whole(&mut self, topic: &str, partition: i32, offset: i64) -> bool {
        let times = match self.again.take() {
            Some((t, p, o, times)) if (t.as_str(), p, o) == (topic, partition, offset) => times + 1,
            _ => 1,
        };
        self.again = Some((topic.to_owned(), partition, offset, times));
        times <= FETCHED_AGAIN
    }

    /// The result of a command that has read everything.
    pub(super) fn finish(self) -> Result<(), Failure> {
        match self.ranges {
            0 => Ok(()),
            n => {
                let left_out = counted(n, "unreadable range");
                Err(Failure::new(Code::Partly, format!("{left_out} skipped; see the errors above")))
            }
        }
    }
}

/// The topic, the partition, and the last offset that cannot be read.
fn unreadable_place(error: &Error) -> Option<(String, i32, i64)> {
    let value = |key: &str| error.metadata().get(key);
    let damaged = || value("offset").filter(|_| error.kind() == ErrorKind::Damaged);
    let last = value("last_offset").or_else(damaged)?.parse().ok()?;
    let (topic, partition) = place_of(error)?;
    Some((topic, partition, last))
}

/// The offset of a batch that was damaged on the way to this program. If the damage is on the broker, the error contains a
/// whole range.
fn came_damaged(error: &Error) -> Option<i64> {
    let found_here = error.kind() == ErrorKind::Damaged && !error.metadata().contains_key("last_offset");
    error.metadata().get("offset").filter(|_| found_here)?.parse().ok()
}

/// The topic, the partition and the offset, if a broker refused them because no responding replica has the records.
pub(super) fn lost_place(error: &Error) -> Option<(String, i32, i64)> {
    let first = error.metadata().get("first_offset").filter(|_| error.kind() == ErrorKind::Damaged)?;
    let (topic, partition) = place_of(error)?;
    Some((topic, partition, first.parse().ok()?))
}

/// The topic and the partition of an error.
pub(super) fn place_of(error: &Error) -> Option<(String, i32)> {
    let value = |key: &str| error.metadata().get(key);
    Some((value("topic")?.clone(), value("partition")?.parse().ok()?))
}
