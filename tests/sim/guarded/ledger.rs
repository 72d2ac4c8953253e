//! What the writers have sent and received, and its comparison with the final log.

use std::collections::BTreeMap;
use std::ops::Range;

/// The number of a record. It is also its id, if it has one.
pub(super) type Serial = usize;

/// The offset of a key's last record; `None` if it has no record.
pub(super) type Version = Option<i64>;

pub(super) const STORED_TWICE: &str = "a record is stored twice";
pub(super) const FALSE_CONDITION: &str = "a false condition is stored";
pub(super) const WRONG_RECEIPT: &str = "a receipt names another record";
pub(super) const STALE_CONFLICT: &str = "a conflict names a version that was not current during the request";
pub(super) const NEEDLESS_CONFLICT: &str = "a write that has succeeded gets a conflict";

#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    pub(super) key: u64,
    /// Only the first record of a write has its condition.
    pub(super) condition: Option<Version>,
}

#[derive(Debug, Clone)]
pub(super) struct Conflict {
    /// The first record of the write.
    pub(super) serial: Serial,
    pub(super) version: Version,
    /// The end of what any client could have seen when the request arrived, and when it ended.
    pub(super) visible: Range<i64>,
}

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) sent: Vec<Sent>,
    pub(super) receipts: Vec<(Serial, i64)>,
    pub(super) conflicts: Vec<Conflict>,
}

impl Ledger {
    /// `may_lose` says whether a guarantee allows a record to vanish after it was visible at an offset.
    pub(super) fn check(&self, log: &BTreeMap<i64, Serial>, may_lose: impl Fn(i64) -> bool) -> Vec<String> {
        let mut violations = Vec::new();
        let mut offsets = BTreeMap::new();
        let mut versions = BTreeMap::new();
        for (&offset, &serial) in log {
            let first = *offsets.entry(serial).or_insert(offset);
            if first != offset {
                violations.push(format!("{STORED_TWICE}: {serial} at {first} and {offset}"));
            }

            let sent = self.sent[serial];
            let version = versions.insert(sent.key, offset);
            if sent.condition.is_some_and(|expected| expected != version) {
                violations.push(format!("{FALSE_CONDITION}: {sent:?} at {offset} follows {version:?}"));
            }
        }

        let is_lost = |offset: i64| !log.contains_key(&offset) && may_lose(offset);
        for &(serial, offset) in &self.receipts {
            if log.get(&offset) != Some(&serial) && !is_lost(offset) {
                violations.push(format!("{WRONG_RECEIPT}: {serial} is not at {offset}"));
            }
        }

        for conflict in &self.conflicts {
            // The shortest log in which the version was current during the request.
            let end = conflict.visible.start.max(conflict.version.map_or(0, |offset| offset + 1));
            let key = self.sent[conflict.serial].key;
            let last = log.range(..end).rfind(|(_, serial)| self.sent[**serial].key == key);
            let current = last.map(|(offset, _)| *offset);
            let is_hidden = conflict.version > current && conflict.version.is_some_and(is_lost);

            if end > conflict.visible.end || (current != conflict.version && !is_hidden) {
                violations.push(format!("{STALE_CONFLICT}: {conflict:?}, but the key has {current:?}"));
            }
            if offsets.get(&conflict.serial).is_some_and(|offset| *offset < end) {
                violations.push(format!("{NEEDLESS_CONFLICT}: {conflict:?}"));
            }
        }
        violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records 0 and 1 are stored at offsets 10 and 11. Record 2 has lost against record 1.
    fn check(change: impl FnOnce(&mut Ledger, &mut BTreeMap<i64, Serial>), may_lose: bool) -> String {
        let mut ledger = Ledger {
            sent: [None, Some(10), Some(10)].map(|it| Sent { key: 7, condition: Some(it) }).into(),
            receipts: vec![(0, 10), (1, 11)],
            conflicts: vec![Conflict { serial: 2, version: Some(11), visible: 11..12 }],
        };
        let mut log = BTreeMap::from([(10, 0), (11, 1)]);
        change(&mut ledger, &mut log);
        ledger.check(&log, |_| may_lose).join("\n")
    }

    #[test]
    fn each_violation_is_reported_even_if_records_may_be_lost() {
        let conflict = |serial, version, visible| {
            check(|ledger, _| ledger.conflicts.push(Conflict { serial, version, visible }), true)
        };
        assert_eq!(check(|_, _| {}, false), "");
        assert!(check(|_, log| _ = log.insert(12, 1), true).contains(STORED_TWICE));
        assert!(check(|_, log| _ = log.insert(12, 2), true).contains(FALSE_CONDITION));
        assert!(check(|ledger, _| ledger.receipts.push((2, 11)), true).contains(WRONG_RECEIPT));
        assert!(conflict(2, Some(10), 12..12).contains(STALE_CONFLICT));
        assert!(conflict(2, None, 11..12).contains(STALE_CONFLICT));
        assert!(conflict(2, Some(11), 11..11).contains(STALE_CONFLICT));
        assert!(conflict(1, Some(11), 11..12).contains(NEEDLESS_CONFLICT));
    }

    #[test]
    fn a_missing_record_needs_an_excuse() {
        let lose = |may_lose| check(|_, log| _ = log.remove(&11), may_lose);
        assert_eq!(lose(true), "");
        assert!(lose(false).contains(WRONG_RECEIPT) && lose(false).contains(STALE_CONFLICT));
    }
}
