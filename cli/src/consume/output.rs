//! Formats records and writes them to stdout.

use caudal_client::Record;

use super::decode::{Decoded, Decoder, position};
use super::{RecordForm, document};
use crate::context::{STDOUT_IS_TERMINAL, print, print_exact, tell};
use crate::counted::counted;
use crate::failure::{Code, Failure};
use crate::format::View;

/// About how many bytes are written at once.
const WRITE_BYTES: usize = 256 * 1024;

/// Formats records, and writes many at once.
pub(super) struct Output {
    form: RecordForm,
    /// How many records may still be printed; `None` means any number.
    left: Option<u64>,
    bytes: Vec<u8>,
    decoder: Option<Decoder>,
    /// Whether the last record still waits for its schema.
    is_decoding: bool,
    /// The records that were printed although they could not be decoded.
    undecoded: u64,
}

impl Output {
    /// Prints at most `count` records.
    pub(super) fn new(form: RecordForm, count: Option<u64>, decoder: Option<Decoder>) -> Output {
        Output { form, left: count, bytes: Vec::new(), decoder, is_decoding: false, undecoded: 0 }
    }

    /// Adds a record; it is written with the next flush.
    pub(super) async fn add(&mut self, record: &Record) -> Result<(), Failure> {
        let decoded = self.decode(record).await?;
        self.add_decoded(record, &decoded);
        Ok(())
    }

    /// Adds a record with its version, which only JSON shows.
    pub(super) async fn add_with_version(&mut self, record: &Record, version: &str) -> Result<(), Failure> {
        self.add(record).await?;

        if matches!(self.form, RecordForm::Json | RecordForm::EmbeddedJson) {
            document::add_version(version, &mut self.bytes);
        }
        Ok(())
    }

    pub(super) async fn decode(&mut self, record: &Record) -> Result<Decoded, Failure> {
        let Some(decoder) = &self.decoder else { return Ok(Decoded::default()) };
        self.is_decoding = true;
        // A group commits the earlier records while this one waits.
        let decoded = decoder.decode(record, &mut || write(&self.form, &mut self.bytes)).await?;
        self.is_decoding = false;
        Ok(decoded)
    }

    pub(super) fn add_decoded(&mut self, record: &Record, decoded: &Decoded) {
        self.undecoded += u64::from(!decoded.errors.is_empty());
        decoded.errors.iter().for_each(|error| tell(&format!("error: {}: {error}", position(record))));
        if let Some(left) = &mut self.left {
            *left -= 1;
        }
        format_record(&mut self.form, record, decoded, *STDOUT_IS_TERMINAL, &mut self.bytes);
    }

    /// The stdin of an `--exec` command. It is a pipe, so nothing is escaped for a terminal.
    pub(super) fn command_input(&mut self, record: &Record, decoded: &Decoded) -> Vec<u8> {
        let mut input = Vec::new();
        format_record(&mut self.form, record, decoded, false, &mut input);
        input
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
        self.bytes.is_empty() && !self.is_decoding
    }

    /// Writes everything that was added.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        write(&self.form, &mut self.bytes)
    }

    /// Fails if a record could not be decoded.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.undecoded == 0 {
            return Ok(());
        }
        let records = counted(self.undecoded, "record");
        Err(Failure::new(Code::Partly, format!("{records} printed without decoding; see the errors above")))
    }
}

fn format_record(form: &mut RecordForm, record: &Record, decoded: &Decoded, escape: bool, out: &mut Vec<u8>) {
    let key = decoded.key.as_deref();
    let value = decoded.value.as_deref();

    match form {
        RecordForm::EmbeddedJson if value.is_none() => {
            document::write(record, [key, document::embedded_value(record).as_deref()], out);
        }
        RecordForm::Json | RecordForm::EmbeddedJson => document::write(record, [key, value], out),
        RecordForm::Letters(printer) => {
            let view = View {
                topic: &record.topic,
                partition: record.partition,
                offset: record.offset,
                leader_epoch: record.leader_epoch,
                timestamp: record.timestamp_ms,
                key: key.map(str::as_bytes).or(record.key.as_deref()),
                value: value.map(str::as_bytes).or(record.value.as_deref()),
                headers: record.headers.iter().map(|h| (h.key.as_ref(), h.value.as_deref())).collect(),
            };
            printer.print(&view, escape, out);
        }
    }
}

fn write(form: &RecordForm, bytes: &mut Vec<u8>) -> Result<(), Failure> {
    match form {
        RecordForm::Json | RecordForm::EmbeddedJson => print(bytes)?,
        RecordForm::Letters(_) => print_exact(bytes)?,
    }
    bytes.clear();
    Ok(())
}
