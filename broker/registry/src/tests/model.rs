//! Seeded histories with deletions, compaction, lost records and a mirror.

use std::collections::BTreeMap;

use caudal_proto::batch::{self, Header, INFLATE_BYTES_MAX, Unpacked};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::*;
use crate::record::Record;

impl Registry {
    /// Keeps the first batches and skips offsets, as a recovery does.
    fn lose(&mut self, kept: usize) {
        self.log.truncate(kept);
        let end = std::mem::take(&mut self.state).end() + 1000;
        assert_eq!(self.state.apply(&self.log, end), Ok(false));
    }

    fn compacted(&self) -> Registry {
        let records =
            self.log.iter().flat_map(|it| batch::records(it, INFLATE_BYTES_MAX).unwrap()).map(Result::unwrap);
        let newest: BTreeMap<_, _> = records.map(|it| (it.key, it.value.map(|_| it.offset))).collect();
        let mut state = State::default();
        for batch in &self.log {
            let unpacked = Unpacked::new(batch, INFLATE_BYTES_MAX).unwrap();
            let kept =
                unpacked.retain(|record| newest.values().any(|it| *it == Some(record.offset))).unwrap();
            state.apply(&kept, Header::parse(batch).unwrap().last_offset() + 1).unwrap();
        }
        state.apply(&[], self.state.end()).unwrap();
        Registry { state, floor: self.floor, ..Default::default() }
    }

    fn mirror(&mut self, source: &Registry) {
        let mut request = v1::ImportSchemasRequest { overwrite: true, ..source.export() };
        for v1::SchemaSubject { name, .. } in self.export().subjects {
            if request.subjects.iter().all(|it| it.name != name) {
                request.subjects.push(v1::SchemaSubject { name, ..Default::default() });
            }
        }
        self.import(&request).unwrap();
    }
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, cases: 64, ..Config::default() })]

    #[test]
    fn no_history_gives_an_id_two_meanings(steps in vec((0..10, "[st]", "a?b?c?d?", 0..4_i32), 1..40)) {
        let (mut registry, mut standby, mut meanings) = (Registry::default(), Registry::default(), BTreeMap::new());
        for (action, subject, fields, number) in steps {
            match action {
                0 => registry.lose(number as usize),
                1 => registry.set_level(&subject, "FULL").unwrap(),
                2..=5 => drop(registry.delete(&subject, Some(number).filter(|it| *it > 0), action > 3)),
                _ => {
                    let (id, _) = registry.register(&subject, record(&fields)).unwrap();
                    prop_assert_eq!(&*meanings.entry(id).or_insert(fields.clone()), &fields);
                }
            }
            standby.mirror(&registry);
        }
        let compacted = registry.compacted();
        prop_assert_eq!(compacted.export(), registry.export());
        let contents = |it: &Registry| (it.export().schemas, it.export().subjects, it.state.bytes());
        prop_assert_eq!(contents(&compacted), contents(&registry));
        prop_assert_eq!(contents(&standby), contents(&registry));
    }

    #[test]
    fn any_bytes_are_rejected_or_survive_a_round_trip(key in "(schema|version|settings|counter)/[-1/a]{0,4}", value in vec(0..32_u8, 0..5)) {
        if let Some(record) = Record::decode(key.as_bytes(), Some(&value)) {
            let (key, value) = record.encode();
            prop_assert_eq!(Record::decode(key.as_bytes(), value.as_deref()), Some(record));
        }
    }
}
