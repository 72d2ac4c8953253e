//! Reads the records of a run again, and checks that each is there once, exactly as sent.

use std::sync::Arc;

use caudal_client::{ClientBuilder, Start};

use super::payload::{Pool, Stamp};
use crate::failure::Failure;

/// Which records of a run were read.
pub(crate) struct SeenRecords {
    /// One bit for each sequence number of each sender.
    bits: Vec<Vec<u64>>,
    pub(crate) records: u64,
}

impl SeenRecords {
    /// No record of these senders was read yet.
    pub(crate) fn new(senders: usize) -> SeenRecords {
        SeenRecords { bits: vec![Vec::new(); senders], records: 0 }
    }

    /// Marks a record as read. The error says what is wrong with it.
    pub(crate) fn mark(&mut self, stamp: Stamp, sent: &[u64]) -> Result<(), String> {
        let Stamp { sender, sequence, .. } = stamp;
        let sender_at = sender as usize;
        if sent.get(sender_at).is_none_or(|sent| sequence >= *sent) {
            return Err(format!("record {sequence} of producer {sender} was never sent"));
        }
        let bits = &mut self.bits[sender_at];
        let at = usize::try_from(sequence / 64).map_err(|_| "too many records to check".to_owned())?;
        if bits.len() <= at {
            bits.resize(at + 1, 0);
        }
        let bit = 1 << (sequence % 64);
        if bits[at] & bit != 0 {
            return Err(format!("record {sequence} of producer {sender} was read twice"));
        }
        bits[at] |= bit;
        self.records += 1;
        Ok(())
    }
}

/// What to read.
pub(crate) struct ReadBack {
    pub(crate) client: ClientBuilder,
    pub(crate) topic: String,
    pub(crate) pool: Arc<Pool>,
    /// For each partition, the first offset of the run and the offset after its last record.
    pub(crate) ranges: Vec<(i32, i64, i64)>,
    /// How many records each sender sent.
    pub(crate) sent: Vec<u64>,
    /// Whether every record must be there; not with `--acks none`.
    pub(crate) complete: bool,
}

impl ReadBack {
    /// Reads and checks. Returns how many records of the run there are.
    pub(crate) async fn run(self) -> Result<u64, Failure> {
        let client = self.client.clone().connect().await?;
        let mut consumer = client.consumer().build().await?;
        for (partition, first, end) in &self.ranges {
            consumer.assign_until(&self.topic, *partition, Start::Offset(*first), *end).await?;
        }
        let mut seen = SeenRecords::new(self.sent.len());
        while let Some(batch) = consumer.next_batch().await? {
            for record in batch {
                let record = record?;
                let value = record.value.as_deref().unwrap_or_default();
                let place = || format!("{}:{} offset {}", record.topic, record.partition, record.offset);
                match self.pool.check(value) {
                    Some(stamp) => seen.mark(stamp, &self.sent).map_err(|what| {
                        Failure::refused(format!("verification failed at {}: {what}", place()))
                    })?,
                    None if self.pool.stamp(value).is_some() => {
                        return Err(Failure::refused(format!(
                            "verification failed at {}: the value changed",
                            place()
                        )));
                    }
                    // A record of another run, or of another program that writes to the topic.
                    None => {}
                }
            }
        }
        let sent: u64 = self.sent.iter().sum();
        if self.complete && seen.records != sent {
            return Err(Failure::refused(format!(
                "verification failed: read back {} of {sent} acknowledged records",
                seen.records
            )));
        }
        Ok(seen.records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_may_be_there_once() {
        let stamp = |sender, sequence| Stamp { run: 1, sender, sequence, intended_ns: 0 };
        let mut seen = SeenRecords::new(2);
        for (sender, sequence) in [(0, 0), (1, 0), (0, 99), (0, 64)] {
            assert_eq!(seen.mark(stamp(sender, sequence), &[100, 1]), Ok(()));
        }
        assert!(seen.mark(stamp(0, 99), &[100, 1]).unwrap_err().contains("twice"));
        assert!(seen.mark(stamp(1, 1), &[100, 1]).unwrap_err().contains("never sent"));
        assert!(seen.mark(stamp(2, 0), &[100, 1]).is_err());
        assert_eq!(seen.records, 4);
    }
}
