//! `--decode`: converts keys and values to JSON with their schemas.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use caudal_client::{Client, Error, ErrorKind, Record, RecordDecoder};

use crate::failure::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Parts {
    Key,
    Value,
    Both,
}

/// Called before a request, which may take long or fail.
type Flush<'a> = &'a mut dyn FnMut() -> Result<(), Failure>;

/// The JSON of the parts that needed decoding, and why one has none.
#[derive(Default)]
pub(super) struct Decoded {
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
    pub(super) errors: Vec<String>,
    /// The user may not read a schema, which is no fault of the record.
    pub(super) is_denied: bool,
}

pub(super) struct Decoder {
    decoder: RecordDecoder,
    parts: Parts,
}

impl Decoder {
    pub(super) fn new(client: &Client, parts: Parts) -> Decoder {
        Decoder { decoder: client.schemas().decoder(), parts }
    }

    /// It fails only if the registry is unavailable, so that the record is read again later.
    pub(super) async fn decode(&self, record: &Record, flush: Flush<'_>) -> Result<Decoded, Failure> {
        let mut decoding = pin!(self.both(record));
        match poll_fn(|cx| Poll::Ready(decoding.as_mut().poll(cx))).await {
            Poll::Ready(Ok(decoded)) => Ok(decoded),
            Poll::Ready(Err(error)) => flush().and(Err(error.into())),
            Poll::Pending => {
                flush()?;
                Ok(decoding.await?)
            }
        }
    }

    async fn both(&self, record: &Record) -> Result<Decoded, Error> {
        let (mut errors, mut is_denied) = (Vec::new(), false);
        let mut keep = |part: &str, result: Result<Option<String>, Error>| match result {
            // A schema that the user may not read concerns only the records that name it.
            Err(error) if error.kind() == ErrorKind::Invalid || error.metadata().contains_key("schema") => {
                is_denied |= error.kind() == ErrorKind::Denied;
                errors.push(format!("cannot decode the {part}: {error}"));
                Ok(None)
            }
            result => result,
        };
        let key =
            if self.parts == Parts::Value { None } else { keep("key", self.decoder.key_json(record).await)? };
        let value = if self.parts == Parts::Key {
            None
        } else {
            keep("value", self.decoder.value_json(record).await)?
        };
        Ok(Decoded { key, value, errors, is_denied })
    }
}

/// `orders:3@17`
pub(super) fn position(record: &Record) -> String {
    format!("{}:{}@{}", record.topic, record.partition, record.offset)
}
