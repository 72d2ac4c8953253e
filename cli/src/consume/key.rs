//! `consume --key`: prints the records of one key, which the brokers find in all partitions.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use caudal_client::{Client, TopicReader};

use super::Args;
use super::output::Output;
use crate::clock;
use crate::context::Context;
use crate::failure::{Code, Failure};
use crate::values::{Begin, Until};

/// The bytes of a key that was given as an argument.
pub(super) fn bytes(key: &OsStr, is_base64: bool) -> Result<Vec<u8>, Failure> {
    if !is_base64 {
        return Ok(key.as_bytes().to_vec());
    }
    let invalid = |error| Failure::usage(format!("key {key:?} is not valid base64: {error}"));
    BASE64_STANDARD.decode(key.as_bytes()).map_err(invalid)
}

pub(super) async fn run(
    context: &Context,
    args: &Args,
    key: &OsStr,
    mut output: Output,
) -> Result<(), Failure> {
    let options = Options::of(args, key)?;
    let mut reader = options.reader(&context.shared_client().await?, args);

    let mut deadline = None;
    loop {
        let next = reader.next_batch();
        let batch = match deadline {
            Some(deadline) => {
                tokio::time::timeout_at(deadline, next).await.map_err(|_| held_back(options.topic))?
            }
            None => next.await,
        };
        let Some(batch) = batch? else { return output.finish() };

        for versioned in &batch.records {
            output.add(&versioned.record).await?;
        }
        output.flush()?;

        // The limit counts only while open transactions are all that the read waits for.
        if !batch.held_back || options.follows {
            deadline = None;
        } else if deadline.is_none() {
            let topic = options.topic;
            context.detail(&format!("waiting for open transactions in topic {topic}; --wait sets the limit"));
            deadline = clock::now().checked_add(args.wait).map(Into::into);
        }
    }
}

struct Options<'a> {
    topic: &'a str,
    key: Vec<u8>,
    follows: bool,
}

impl<'a> Options<'a> {
    fn of(args: &'a Args, key: &OsStr) -> Result<Options<'a>, Failure> {
        let [topic] = &args.topics[..] else {
            return Err(Failure::usage("--key reads one topic: run the command once for each topic"));
        };
        if !matches!((args.offset.from, args.offset.to), (Begin::Start | Begin::End, None | Some(Until::End)))
        {
            return Err(Failure::usage(
                "with --key, --offset must be start or end; for the last N records, use --newest-first -n N",
            ));
        }
        let follows = !args.exit_at_end && !args.newest_first && args.offset.to.is_none();
        Ok(Options { topic, key: bytes(key, args.base64_key)?, follows })
    }

    fn reader(&self, client: &Client, args: &Args) -> TopicReader {
        let mut builder = client.history(self.topic, &self.key);
        if self.follows {
            builder = builder.follow();
        }
        if args.newest_first {
            builder = builder.newest_first();
        }
        if args.offset.from == Begin::End {
            builder = builder.start_at_end();
        }
        if let Some(count) = args.count {
            builder = builder.max_records(count);
        }
        builder.build()
    }
}

fn held_back(topic: &str) -> Failure {
    let message = format!(
        "reading stopped at an open transaction in {topic}, so later records are omitted: see `caudal transaction list`, \
         raise --wait, or use --newest-first"
    );
    Failure::new(Code::Partly, message)
}
