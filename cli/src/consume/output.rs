//! Formats records and writes them to stdout.

use caudal_client::Record;

use super::{RecordForm, document};
use crate::context::{STDOUT_IS_TERMINAL, print, print_exact};
use crate::failure::Failure;
use crate::format::View;

/// About how many bytes are written at once.
const WRITE_BYTES: usize = 256 * 1024;

/// Formats records, and writes many at once.
pub(super) struct Output {
    form: RecordForm,
    /// How many records may still be printed; `None` means any number.
    left: Option<u64>,
    bytes: Vec<u8>,
}

impl Output {
    /// Prints at most `count` records.
    pub(super) fn new(form: RecordForm, count: Option<u64>) -> Output {
        Output { form, left: count, bytes: Vec::new() }
    }

    /// Adds a record; it is written with the next flush.
    pub(super) fn add(&mut self, record: &Record) -> Result<(), Failure> {
        if let Some(left) = &mut self.left {
            *left -= 1;
        }
        match &mut self.form {
            RecordForm::Json => document::write(record, &mut self.bytes)
                .map_err(|error| Failure::refused(format!("cannot encode a record as JSON: {error}"))),
            RecordForm::Letters(printer) => {
                let view = View {
                    topic: &record.topic,
                    partition: record.partition,
                    offset: record.offset,
                    leader_epoch: record.leader_epoch,
                    timestamp: record.timestamp_ms,
                    key: record.key.as_deref(),
                    value: record.value.as_deref(),
                    headers: record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect(),
                };
                printer.print(&view, *STDOUT_IS_TERMINAL, &mut self.bytes);
                Ok(())
            }
        }
    }

    /// Whether there is enough for a write.
    pub(super) fn is_full(&self) -> bool {
        self.bytes.len() >= WRITE_BYTES
    }

    /// Whether all requested records were added.
    pub(super) fn is_complete(&self) -> bool {
        self.left == Some(0)
    }

    /// Whether everything that was added is written.
    pub(super) fn is_written(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Writes everything that was added.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        match self.form {
            RecordForm::Json => print(&self.bytes)?,
            RecordForm::Letters(_) => print_exact(&self.bytes)?,
        }
        self.bytes.clear();
        Ok(())
    }
}
