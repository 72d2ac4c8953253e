//! Stores the scrub's position for the next start: one line in the file `scrub` of the data folder. If the file is missing or
//! malformed, a round begins with the first log.

use std::path::{Path, PathBuf};

use caudal_broker_base::ids::{PartitionId, TopicId};
use uuid::Uuid;

/// The last segment that the round has read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ScrubPosition {
    pub(super) partition: PartitionId,
    pub(super) segment: u64,
    /// Whether a client asked for the round.
    pub(super) asked: bool,
}

/// The last word of the line if a client asked for the round.
const ASKED: &str = "asked";

/// The last word otherwise.
const UNASKED: &str = "unasked";

impl ScrubPosition {
    pub(super) fn read(root: &Path) -> Option<ScrubPosition> {
        parse(&std::fs::read_to_string(path(root)).ok()?)
    }

    /// Stores the position. A failure does no harm: the next start reads some segments again.
    pub(super) fn keep(&self, root: &Path) {
        let new = path(root).with_extension("tmp");
        let _ = std::fs::write(&new, self.line()).and_then(|()| std::fs::rename(&new, path(root)));
    }

    fn line(&self) -> String {
        let ScrubPosition { partition: PartitionId { topic, partition }, segment, asked } = self;
        let word = if *asked { ASKED } else { UNASKED };
        format!("{} {partition} {segment} {word}\n", topic.0)
    }

    /// Removes the position when the round is over.
    pub(super) fn forget(root: &Path) {
        // A short round has stored none.
        let _ = std::fs::remove_file(path(root));
    }
}

fn path(root: &Path) -> PathBuf {
    root.join("scrub")
}

fn parse(line: &str) -> Option<ScrubPosition> {
    let words: Vec<&str> = line.strip_suffix('\n')?.split(' ').collect();
    let [topic, partition, segment, word] = words[..] else { return None };
    let asked = match word {
        ASKED => true,
        UNASKED => false,
        _ => return None,
    };
    let topic = TopicId(Uuid::parse_str(topic).ok()?);
    let partition = PartitionId { topic, partition: partition.parse().ok()? };
    Some(ScrubPosition { partition, segment: segment.parse().ok()?, asked })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_bytes_are_a_place_or_none(
            line in "[0-9a-f]{32} -?[0-9]{1,11} [0-9]{1,21} (un)?asked\n|[ -~\n]{0,60}",
        ) {
            if let Some(position) = parse(&line) {
                prop_assert_eq!(parse(&position.line()), Some(position));
            }
        }
    }

    #[test]
    fn a_place_is_found_again_and_nonsense_is_none() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(ScrubPosition::read(folder.path()), None);
        for asked in [false, true] {
            let partition = PartitionId { topic: TopicId(Uuid::from_u128(7)), partition: 12 };
            let position = ScrubPosition { partition, segment: 345, asked };
            position.keep(folder.path());
            assert_eq!(ScrubPosition::read(folder.path()), Some(position));
        }
        let line = std::fs::read_to_string(folder.path().join("scrub")).unwrap();
        for cut in 0..line.len() {
            std::fs::write(folder.path().join("scrub"), &line[..cut]).unwrap();
            assert_eq!(ScrubPosition::read(folder.path()), None, "{cut}");
        }
        ScrubPosition::forget(folder.path());
        ScrubPosition::forget(folder.path());
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}
