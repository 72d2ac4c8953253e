//! Corrects the largest timestamp in batch headers, for protocols whose clients may leave it out or get it wrong.
//!
//! Uncompressed records are read anyway. Inflating every compressed batch would slow down all producers for the sake of a few,
//! so that is done only while a client is new, or has shown that it needs it.

use bytes::Bytes;
use caudal_broker_base::refusal::Refusal;
use caudal_proto::batch::{self, Codec, Header};

use crate::RequestContext;
use crate::limits::{INFLATE_BYTES_MAX, VERIFIED_BATCHES};

/// What the batches of one connection have shown so far.
#[derive(Default)]
pub(crate) struct Corrections {
    /// Compressed batches that were inflated.
    verified: u32,
    was_needed: bool,
}

impl Corrections {
    /// Checks a batch, and returns it with a correct header.
    pub(super) async fn check(
        &mut self,
        context: &RequestContext,
        bytes: Bytes,
    ) -> Result<(Header, Bytes), Refusal> {
        let sent = Header::parse(&bytes)?;
        let (header, bytes) = if self.must_inflate(&sent) {
            self.verified = self.verified.saturating_add(1);
            let work = move || batch::check_and_correct(bytes, Some(INFLATE_BYTES_MAX));
            Box::pin(context.inflating.run(context.caller.address, work)).await??
        } else {
            batch::check_and_correct(bytes, None)?
        };
        self.was_needed |= header.max_timestamp != sent.max_timestamp;
        Ok((header, bytes))
    }

    fn must_inflate(&self, header: &Header) -> bool {
        let is_implausible = header.max_timestamp < header.base_timestamp
            || (header.count == 1 && header.max_timestamp != header.base_timestamp)
            || header.is_append_time();
        header.codec() != Ok(Codec::None)
            && (is_implausible || self.was_needed || self.verified < VERIFIED_BATCHES)
    }
}

#[cfg(test)]
mod tests {
    use caudal_proto::batch::Builder;

    use super::*;

    #[tokio::test]
    async fn a_client_whose_headers_are_correct_is_not_verified_for_long() {
        let (context, mut corrections) = (crate::server::detached().unwrap(), Corrections::default());
        let mut builder = Builder::new();
        for timestamp in [10, 20] {
            builder.push(timestamp, None, Some(&[0; 500]), []).unwrap();
        }
        let sent = builder.finish(Codec::Lz4, None).unwrap();
        for _ in 0..2 * VERIFIED_BATCHES {
            let (_, stored) = corrections.check(&context, sent.clone()).await.unwrap();
            assert_eq!(stored.as_ptr(), sent.as_ptr(), "the batch is not copied");
        }
        assert_eq!(corrections.verified, VERIFIED_BATCHES);
    }
}
