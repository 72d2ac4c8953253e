//! The thread that reads stdin and parses it.

use std::io::{self, BufReader, Cursor, Read};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::thread;

use caudal_input::Record;
use tokio::sync::mpsc;

use super::encode::Encoder;
use super::export::Export;
use super::saved;
use crate::failure::Failure;
use crate::format::{Input, InputError, Parser, Steps};

/// How many bytes are read from stdin at once.
const READ_BYTES: usize = 256 * 1024;

/// The largest number of records that are handed over at once.
const GROUP_RECORDS: usize = 1024;

/// About how many bytes of records are handed over at once.
const GROUP_BYTES: usize = 256 * 1024;

/// How many groups may wait for the sender. The thread waits if there are that many.
const GROUPS_WAITING: usize = 4;

pub(super) type Receiver = mpsc::Receiver<Result<Vec<Input>, InputError>>;
type Groups = mpsc::Sender<Result<Vec<Input>, InputError>>;

/// Starts to read. If there is an error, it is the last message. The channel closes at the end of the input. `warn` gets
/// messages about unusual input.
pub(super) fn read<R: Read + Send + 'static>(
    input: R,
    steps: Steps,
    warn: impl Fn(&str) + Send + 'static,
) -> Result<Receiver, Failure> {
    spawn(move |groups| open(input, steps, &warn, groups))
}

/// Like [`read`], for CSV and JSON.
pub(super) fn read_export(mut export: Export) -> Result<Receiver, Failure> {
    spawn(move |groups| {
        loop {
            let (records, has_more) = export.read();
            if groups.blocking_send(Ok(records.into_iter().map(of_record).collect())).is_err() || !has_more? {
                return Ok(());
            }
        }
    })
}

pub(super) fn of_record(Record { line, key, id, value }: Record) -> Input {
    Input { line, key, id, value: Some(value), ..Input::default() }
}

/// Encodes the records of another receiver, up to the first that does not match its schema.
pub(super) fn encode(input: Receiver, encoder: Arc<Encoder>) -> Result<Receiver, Failure> {
    convert(input, move |mut record| {
        if encoder.skips(&record) {
            return Ok(None);
        }
        encoder.encode(&mut record)?;
        Ok(Some(record))
    })
}

/// Converts the records of another receiver, up to the first error. A record that becomes `None` is omitted.
pub(super) fn convert(
    mut input: Receiver,
    convert: impl Fn(Input) -> Result<Option<Input>, InputError> + Send + 'static,
) -> Result<Receiver, Failure> {
    spawn(move |groups| {
        while let Some(group) = input.blocking_recv().transpose()? {
            let mut converted = Vec::with_capacity(group.len());
            let outcome =
                group.into_iter().try_for_each(|record| convert(record).map(|it| converted.extend(it)));
            if groups.blocking_send(Ok(converted)).is_err() || outcome.is_err() {
                return outcome;
            }
        }
        Ok(())
    })
}

fn spawn(read: impl FnOnce(&Groups) -> Result<(), InputError> + Send + 'static) -> Result<Receiver, Failure> {
    let (groups, receiver) = mpsc::channel(GROUPS_WAITING);
    thread::Builder::new()
        .name("stdin".to_owned())
        .spawn(move || {
            // A closed channel alone would look like the end of the input.
            let outcome = panic::catch_unwind(AssertUnwindSafe(|| read(&groups)));
            let panicked = |_| Err(io::Error::other("internal error: the reading thread panicked").into());
            if let Err(error) = outcome.unwrap_or_else(panicked) {
                drop(groups.blocking_send(Err(error)));
            }
        })
        .map_err(|error| Failure::io("cannot start the thread that reads stdin", error))?;
    Ok(receiver)
}

/// Checks how the input begins before the first line is read.
fn open(mut input: impl Read, steps: Steps, warn: &impl Fn(&str), groups: &Groups) -> Result<(), InputError> {
    let lines = steps.reads_lines();
    let beginning = if lines { saved::beginning(&mut input)? } else { Vec::new() };
    if let Some(warning) = saved::of_mark(&beginning)? {
        warn(warning);
    }
    let input = BufReader::with_capacity(READ_BYTES, Cursor::new(beginning).chain(input));
    let warn = |record: &Input| {
        if lines
            && record.line == 1
            && let Some(warning) = saved::of_line_end(record)
        {
            warn(warning);
        }
    };
    pump(Parser::new(input, steps), &warn, groups);
    Ok(())
}

fn pump<R: Read>(mut parser: Parser<BufReader<R>>, look: &impl Fn(&Input), groups: &Groups) {
    let mut group = Vec::new();
    let mut bytes = 0;
    loop {
        match parser.next_record() {
            Ok(Some(record)) => {
                look(&record);
                bytes += record.key.as_ref().map_or(0, Vec::len) + record.value.as_ref().map_or(0, Vec::len);
                group.push(record);
                // Records that have arrived do not wait for more input.
                let waits = parser.is_drained();
                if !waits && group.len() < GROUP_RECORDS && bytes < GROUP_BYTES {
                    continue;
                }
                bytes = 0;
                if groups.blocking_send(Ok(std::mem::take(&mut group))).is_err() {
                    return;
                }
            }
            Ok(None) => {
                if !group.is_empty() {
                    drop(groups.blocking_send(Ok(group)));
                }
                return;
            }
            Err(error) => {
                if !group.is_empty() && groups.blocking_send(Ok(group)).is_err() {
                    return;
                }
                drop(groups.blocking_send(Err(error)));
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn collect(input: &'static [u8]) -> (Vec<Vec<u8>>, Option<InputError>) {
        let mut groups = read(input, Steps::new("%k=%v\n").unwrap(), |_| ()).unwrap();
        let (mut values, mut failed) = (Vec::new(), None);
        while let Some(group) = groups.blocking_recv() {
            match group {
                Ok(group) => values.extend(group.into_iter().filter_map(|record| record.value)),
                Err(error) => failed = Some(error),
            }
        }
        (values, failed)
    }

    #[test]
    fn records_before_a_bad_one_are_handed_over() {
        let (values, failed) = collect(b"k=one\nk=two\nk");
        assert_eq!(values, [b"one".to_vec(), b"two".to_vec()]);
        assert!(matches!(failed, Some(InputError::Mismatch { line: 3, .. })), "{failed:?}");
        let (values, failed) = collect(b"k=one\n");
        assert_eq!((values.len(), failed.is_none()), (1, true));
    }
}
