//! The history of a stream's shards. Each growth or restore of the topic closes all shards, and opens a new one for each partition.
//!
//! The annotation is `TOPIC_ID FIRST_SHARD`, followed by ` PARTITIONS,SINCE_MS,START,START…` for each generation.
//! `/FIRST_SHARD:EPOCH` is appended to the id for each epoch (`sequence.rs`). Release 0.3.0 takes that for a restore, and removes it.

use std::fmt::{self, Display};
use std::ops::{Range, RangeInclusive};

use crate::hash_space::HashSpace;
use crate::limits::GENERATIONS_BYTES_MAX;
use crate::names::SHARD_NUMBERS;
use crate::sequence::{EPOCHS, Numbering};
use crate::wire::Writer;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Generations {
    /// Differs from the topic's id after a restore from a backup.
    pub(crate) topic_id: String,
    /// Each epoch after its first shard, in order. Empty for a stream that was first used below format level 4.
    epochs: Vec<(u64, u64)>,
    /// Never empty; the oldest is first.
    all: Vec<Generation>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Generation {
    /// The shard number of partition 0.
    first_shard: u64,
    pub(crate) partitions: u32,
    pub(crate) since_ms: i64,
    /// One for each partition of the previous generation. The others start at 0.
    starts: Vec<i64>,
}

#[derive(Debug, Clone)]
pub(crate) struct Shard {
    pub(crate) number: u64,
    pub(crate) numbering: Numbering,
    pub(crate) partition: i32,
    pub(crate) start: i64,
    /// The offset after its last record, if it is closed.
    pub(crate) end: Option<i64>,
    hashes: RangeInclusive<u128>,
    pub(crate) parents: Range<u64>,
    pub(crate) children: Range<u64>,
}

impl Shard {
    pub(crate) fn write_hash_range(&self, out: &mut Writer) {
        out.object("HashKeyRange").text("StartingHashKey", &self.hashes.start().to_string());
        out.text("EndingHashKey", &self.hashes.end().to_string()).end();
    }
}

impl Shard {
    /// The numbers for a consumer that may have brought an epoch from the source of an import.
    pub(crate) fn numbering_in(&self, epoch: Option<u64>) -> Numbering {
        if epoch.is_some() { Numbering::new(epoch, self.number) } else { self.numbering }
    }
}

impl Generation {
    pub(crate) fn shards(&self) -> Range<u64> {
        self.first_shard..self.first_shard + u64::from(self.partitions)
    }

    fn start(&self, partition: usize) -> i64 {
        self.starts.get(partition).copied().unwrap_or(0)
    }

    fn overlapping(&self, hashes: &RangeInclusive<u128>) -> Range<u64> {
        let shard = |hash| self.first_shard + u64::from(HashSpace::new(self.partitions).partition(hash));
        shard(*hashes.start())..shard(*hashes.end()) + 1
    }

    fn follows(&self, previous: Option<&Generation>) -> bool {
        let before = previous.map_or(0, |previous| previous.partitions);
        let is_later = |(at, start): (usize, &i64)| previous.is_some_and(|it| it.start(at) <= *start);
        self.partitions >= before.max(1)
            && self.starts.len() == before as usize
            && self.starts.iter().enumerate().all(is_later)
    }
}

impl Generations {
    pub(crate) fn new(topic_id: String, epoch: Option<u64>, partitions: u32, since_ms: i64) -> Generations {
        Generations {
            topic_id,
            epochs: Vec::from_iter(epoch.map(|epoch| (0, epoch))),
            all: vec![Generation { first_shard: 0, partitions, since_ms, starts: Vec::new() }],
        }
    }

    /// Generations with more than `partitions_max` are left out: a backup may have been taken during a growth.
    pub(crate) fn parse(text: &str, partitions_max: u32) -> Option<Generations> {
        let mut words = text.split(' ');
        let mut identity = words.next()?.split('/');
        let (topic_id, mut all) = (identity.next()?.to_owned(), Vec::new());
        let epochs = identity.map(|pair| {
            let (first, epoch) = pair.split_once(':')?;
            Some((first.parse().ok()?, epoch.parse().ok().filter(|epoch| *epoch < EPOCHS)?))
        });
        let mut epochs: Vec<(u64, u64)> = epochs.collect::<Option<_>>()?;
        let mut first_shard = words.next()?.parse().ok().filter(|first| *first < SHARD_NUMBERS / 2)?;
        for word in words {
            let mut numbers = word.split(',').map(|number| number.parse::<i64>().ok());
            let (partitions, since_ms) = (numbers.next()??.try_into().ok()?, numbers.next()??);
            if partitions > partitions_max {
                break;
            }
            let generation =
                Generation { first_shard, partitions, since_ms, starts: numbers.collect::<Option<_>>()? };
            first_shard = generation.shards().end;
            all.push(Some(generation).filter(|generation| generation.follows(all.last()))?);
        }
        epochs.retain(|(first, _)| *first < first_shard);
        (!all.is_empty()).then_some(Generations { topic_id, epochs, all })
    }

    pub(crate) fn oldest(&self) -> &Generation {
        &self.all[0]
    }

    pub(crate) fn newest(&self) -> &Generation {
        &self.all[self.all.len() - 1]
    }

    /// The generation that was open at a time.
    pub(crate) fn at(&self, ms: i64) -> &Generation {
        self.all.iter().take_while(|generation| generation.since_ms < ms).last().unwrap_or(self.oldest())
    }

    pub(crate) fn shards(&self) -> Range<u64> {
        self.oldest().first_shard..self.newest().shards().end
    }

    pub(crate) fn numbering(&self, shard: u64) -> Numbering {
        Numbering::new(self.epochs.iter().rfind(|(first, _)| *first <= shard).map(|(_, epoch)| *epoch), shard)
    }

    pub(crate) fn shard(&self, number: u64) -> Option<Shard> {
        let index = self.all.iter().position(|generation| generation.shards().contains(&number))?;
        let (previous, own, next) = (self.all[..index].last(), &self.all[index], self.all.get(index + 1));
        let partition = (number - own.first_shard) as usize;
        let hashes = HashSpace::new(own.partitions).range(partition as u32);
        Some(Shard {
            number,
            numbering: self.numbering(number),
            partition: partition as i32,
            start: own.start(partition),
            end: next.map(|next| next.start(partition)),
            parents: previous.map_or(0..0, |previous| previous.overlapping(&hashes)),
            children: next.map_or(0..0, |next| next.overlapping(&hashes)),
            hashes,
        })
    }

    /// Takes over a restored history. The original may have used the next shard ids, so they get a new epoch.
    pub(crate) fn adopt(&mut self, topic_id: String, epoch: u64) {
        self.topic_id = topic_id;
        if let Some(&(_, previous)) = self.epochs.last() {
            self.epochs.push((self.shards().end, epoch.max(previous + 1).min(EPOCHS - 1)));
        }
    }

    /// Starts a generation. `ends` has the end offset of each partition of the newest generation.
    pub(crate) fn update(&mut self, partitions: u32, ends: Vec<i64>, since_ms: i64) {
        // A restored partition may be shorter, and new records must not go to a closed shard.
        for generation in &mut self.all {
            generation.starts.iter_mut().zip(&ends).for_each(|(start, end)| *start = (*start).min(*end));
        }
        self.all.push(Generation { first_shard: self.shards().end, partitions, since_ms, starts: ends });
        // The second generation takes over the records of the first, and the stream's creation time.
        while self.to_string().len() > GENERATIONS_BYTES_MAX {
            let removed = self.all.remove(0);
            (self.all[0].starts, self.all[0].since_ms) = (removed.starts, removed.since_ms);
            while self.epochs.get(1).is_some_and(|(first, _)| *first <= self.oldest().first_shard) {
                self.epochs.remove(0);
            }
        }
    }
}

impl Display for Generations {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.topic_id)?;
        self.epochs.iter().try_for_each(|(first, epoch)| write!(out, "/{first}:{epoch}"))?;
        write!(out, " {}", self.oldest().first_shard)?;
        for generation in &self.all {
            write!(out, " {},{}", generation.partitions, generation.since_ms)?;
            generation.starts.iter().try_for_each(|start| write!(out, ",{start}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::limits::SHARDS_MAX;

    fn assert_covers_every_offset(history: &Generations) {
        let mut next = vec![Some(0); history.newest().partitions as usize];
        for shard in history.shards().map(|number| history.shard(number).unwrap()) {
            assert_eq!(std::mem::replace(&mut next[shard.partition as usize], shard.end), Some(shard.start));
            assert!(shard.end.is_none_or(|end| end >= shard.start) && shard.parents.count() <= 2);
            assert_eq!(shard.children.is_empty(), shard.end.is_none());
            assert!(
                shard.children.into_iter().all(|child| history
                    .shard(child)
                    .unwrap()
                    .parents
                    .contains(&shard.number))
            );
        }
        assert!(next.iter().all(Option::is_none));
    }

    fn grown(first: u32, steps: &[(u32, i64)]) -> Generations {
        let mut history = Generations::new("id".to_owned(), Some(7), first, 5);
        for (added, end) in steps {
            let before = history.newest().partitions;
            history.adopt("id".to_owned(), 3);
            history.update(before + added, (*end..).take(before as usize).collect(), 9);
        }
        history
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn every_history_that_parses_covers_every_offset(
            steps in proptest::collection::vec((0..5_u32, 0..99_i64), 0..5),
            at: proptest::sample::Index,
            new in "[-0-9, ]{0,3}|9{18}",
        ) {
            let history = grown(1, &steps);
            assert_covers_every_offset(&history);
            let mut text = history.to_string();
            prop_assert_eq!(Generations::parse(&text, 99), Some(history));
            let at = at.index(text.len());
            text.replace_range(at..=at, &new);
            Generations::parse(&text, 99).inspect(assert_covers_every_offset);
        }
    }

    #[test]
    fn a_long_history_loses_its_oldest_shards_but_no_records() {
        let history = grown(SHARDS_MAX as u32 - 2, &[(1, 1 << 45), (1, 1 << 46)]);
        assert_eq!((history.all.len(), history.shards().start, history.oldest().since_ms), (2, 1998, 5));
        assert_eq!(history.epochs, [(1998, 8), (3997, 9)]);
        assert_covers_every_offset(&history);
    }
}
