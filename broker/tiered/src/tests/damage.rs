//! Missing and damaged objects.

use super::*;
use crate::Header;

#[test]
fn a_defect_is_reported_and_costs_only_the_records_of_its_object() {
    for seed in seeds() {
        for victim in 1..12 {
            let mut history = History::new(seed, 12);
            let own = history.heads[victim - 1].link.end.0..history.heads[victim].link.end.0;
            let path = history.path(&history.heads[victim]);
            let mut bytes = history.store.0.lock().remove(&path).unwrap().to_vec();
            let (kind, at) = (history.below(4), history.below(bytes.len() as i64) as usize);
            match kind {
                0 => bytes[at] ^= 1 << history.below(8),
                1 => bytes.truncate(at),
                _ => bytes = history.store.0.lock()[&history.path(&history.heads[0])].to_vec(),
            }
            history.store.0.lock().extend((kind < 3).then(|| (path, bytes.into())));
            (0..history.below(8)).for_each(|_| history.grow());

            let (batches, skipped) = history.consume(Offset(0), ReadLimit::About(500), Visibility::ALL);
            assert!(
                skipped.iter().all(|offset| own.contains(offset)) && skipped.is_empty() == own.is_empty(),
                "seed {seed}"
            );
            let intact = history.batches.iter().filter(|(batch, _)| !skipped.contains(&batch.first().0));
            assert!(intact.map(|(batch, _)| &batch.bytes).eq(&batches), "seed {seed}");
            let (objects, head, records) = (history.objects(), history.head(), history.records());
            for time in (0..250).step_by(25) {
                if let Ok(found) = objects.offset_for_time(&head, Offset(0), time) {
                    assert_eq!(found, records.iter().find(|record| record.1 >= time).copied());
                }
            }
            objects.delete(&objects.sweep(&head).unwrap_or_default().garbage).unwrap();
            assert!(
                history.consume(Offset(0), ReadLimit::About(500), Visibility::ALL).0 == batches,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_malformed_header_with_a_valid_checksum_causes_no_panic() {
    let mut history = History::new(2, 4);
    (0..3).for_each(|_| history.append(5));
    history.commit();
    let link = history.head().link;
    let intact = history.objects().get(link.object, 0..link.header_bytes.into()).unwrap();
    for at in 8..intact.len() {
        let mut bytes = intact.to_vec();
        bytes[at] ^= 1 + history.below(255) as u8;
        assert!(Header::parse(&bytes, PARTITION).is_err());
        let crc = crc32fast::hash(&bytes[8..]);
        bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        drop(Header::parse(&bytes, PARTITION).map(|header| history.objects().verify(&header)));
    }
    assert!(Header::parse(&intact, PartitionId::CONTROL).is_err());
}
