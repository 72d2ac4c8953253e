//! The files of a backup, without a cluster: what is written is read back, and any damage is found.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use caudal_proto::batch::{self, Builder, Codec, Header};
use caudal_proto::checksum;

use super::files::{DataFile, Files};
use super::limits::CHUNK_BYTES;
use super::manifest::{seal, unseal};
use super::reader::Reader;
use super::replay::cut;
use super::writer::Writer;
use super::*;

fn batch(offset: i64, timestamps: &[i64], value_bytes: usize) -> Bytes {
    let mut builder = Builder::new();
    for timestamp in timestamps {
        builder.push(*timestamp, None, Some(&vec![b'v'; value_bytes]), []).unwrap();
    }
    let mut bytes = builder.finish(Codec::None, None).unwrap().to_vec();
    batch::stamp(&mut bytes, offset, 0);
    bytes.into()
}

/// Writes three files for the offsets 0 to 29; the second has no records.
fn write(partition: &Path) -> (Partition, Vec<PathBuf>) {
    let (mut writer, _) = Writer::open(Location::directory(partition), None).unwrap();
    for (first, batches) in
        [(0, vec![batch(0, &[1, 2], 3), batch(5, &[3], 3)]), (10, vec![]), (20, vec![batch(25, &[4], 3)])]
    {
        writer.append(first, first + 10, &batches).unwrap();
        writer.flush().unwrap();
    }
    let files = writer.files();
    (files.entry(0, 30), files.list.iter().map(|file| files.path(file).path().to_owned()).collect())
}

fn read(partition: &Path, entry: &Partition) -> Result<Vec<Bytes>, Error> {
    let (files, mut batches) = (Files::of(&Location::directory(partition), entry)?, Vec::new());
    for file in &files.list {
        let mut reader = Reader::open(files.path(file), *file)?;
        while reader.chunk_bytes() > 0 {
            batches.extend(reader.chunk(reader.buffer())?.into_iter().map(|(_, batch)| batch));
        }
    }
    Ok(batches)
}

/// Every truncation of the bytes, and every change of one bit.
fn damaged(intact: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let flipped = (0..intact.len() * 8).map(|bit| {
        let mut bytes = intact.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        bytes
    });
    (0..intact.len()).map(|length| intact[..length].to_vec()).chain(flipped)
}

#[test]
fn batches_of_any_size_are_read_back_across_chunks() {
    let directory = tempfile::tempdir().unwrap();
    let chunk = CHUNK_BYTES as usize;
    // The first two make a chunk end inside a header.
    let sizes = [chunk - 100, 1, chunk + 1, 1, chunk / 2, chunk / 2, 1];
    let batches: Vec<Bytes> = (0..).zip(sizes).map(|(offset, size)| batch(offset, &[1], size)).collect();
    let (mut writer, _) = Writer::open(Location::directory(directory.path()), None).unwrap();
    assert_eq!(writer.append(0, 7, &batches).unwrap(), 7);
    writer.flush().unwrap();
    assert!(read(directory.path(), &writer.files().entry(0, 7)).unwrap() == batches);
}

#[test]
fn every_change_or_loss_of_a_data_file_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let (entry, paths) = write(directory.path());
    for path in paths {
        let intact = fs::read(&path).unwrap();
        for bytes in damaged(&intact).chain([[&intact[..], b"x"].concat()]) {
            fs::write(&path, bytes).unwrap();
            let found = read(directory.path(), &entry);
            assert!(matches!(&found, Err(Error::Damaged { path: named, .. }) if *named == path), "{found:?}");
        }
        fs::remove_file(&path).unwrap();
        let found = read(directory.path(), &entry);
        assert!(matches!(found, Err(Error::Damaged { damage: Damage::Missing { .. }, .. })), "{found:?}");
        fs::write(&path, intact).unwrap();
    }
    assert_eq!(read(directory.path(), &entry).unwrap().len(), 3);
}

#[test]
fn a_file_of_another_partition_is_found() {
    let directory = tempfile::tempdir().unwrap();
    let (entry, paths) = write(directory.path());
    fs::remove_file(&paths[2]).unwrap();
    let (mut writer, _) = Writer::open(Location::directory(directory.path()), None).unwrap();
    writer.append(20, 30, &[batch(25, &[5], 3)]).unwrap();
    writer.flush().unwrap();
    assert!(matches!(read(directory.path(), &entry), Err(Error::Damaged { damage: Damage::OtherFiles, .. })));
}

#[test]
fn invalid_batches_with_a_correct_file_checksum_end_in_an_error_or_stay_within_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    for bytes in damaged(&[batch(0, &[1, 2], 3), batch(5, &[3], 3)].concat()) {
        fs::write(&path, &bytes).unwrap();
        let file =
            DataFile { first: 0, end: 10, bytes: bytes.len() as u64, crc32c: checksum::crc32c(&bytes) };
        let mut reader = Reader::open(Location::directory(&path), file).unwrap();
        if let Ok(batches) = reader.chunk(reader.buffer()) {
            assert!(batches.iter().all(|(header, _)| (0..10).contains(&header.last_offset())));
            assert!(batches.is_sorted_by(|a, b| a.0.last_offset() < b.0.base_offset));
            assert!(reader.chunk_bytes() == 0 || reader.chunk(reader.buffer()).is_err());
        }
    }
}

#[test]
fn a_writer_continues_after_the_last_complete_file_unless_one_is_damaged() {
    let directory = tempfile::tempdir().unwrap();
    let (entry, paths) = write(directory.path());
    let open = || Writer::open(Location::directory(directory.path()), Some(entry)).unwrap();
    let (mut killed, _) = open();
    killed.append(30, 40, &[batch(30, &[5], 3)]).unwrap();
    killed.flush().unwrap();
    killed.append(40, 50, &[batch(40, &[6], 3)]).unwrap();
    std::mem::forget(killed);
    let (mut writer, damage) = open();
    assert_eq!((writer.files().copy, writer.files().end(), damage.is_some()), (1, Some(40), false));
    writer.append(40, 45, &[batch(40, &[6], 3)]).unwrap();
    writer.flush().unwrap();
    assert_eq!(read(directory.path(), &writer.files().entry(0, 45)).unwrap().len(), 5);
    assert_eq!(read(directory.path(), &entry).unwrap().len(), 3);

    fs::remove_file(&paths[0]).unwrap();
    let (writer, damage) = open();
    assert_eq!((writer.files().copy, writer.files().end(), damage.is_some()), (2, None, true));
    assert!(paths[2].exists());
}

#[test]
fn every_change_of_a_json_file_is_found() {
    let (path, intact) = (Path::new("file"), seal(&["text"]));
    assert_eq!(unseal::<Vec<String>>(path, &intact).unwrap(), ["text"]);
    assert!(damaged(&intact).all(|bytes| unseal::<Vec<String>>(path, &bytes).is_err()));
    assert!(matches!(unseal::<()>(path, br#"{"format":3}"#), Err(Error::Format { format: 3, .. })));
}

/// The documents of format 1 must stay readable.
#[test]
fn a_manifest_is_read_unless_it_leads_out_of_its_directory_or_its_partitions() {
    let text = r#"{"run":1,"time_ms":5,"cluster_id":"c","defaults":{"retention.ms":"1"},"topics":[{"name":"t",
        "id":"00000000-0000-0000-0000-000000000001","replicas":1,"settings":{},
        "partitions":[{"copy":1,"start":2,"end":2,"bytes":0,"names_crc32c":0}],
        "groups":{"g":{"0":{"offset":2,"metadata":""}}}}],
        "access":{"credentials":false,"users":[{"name":"ann","admin":false,"certificate_subjects":[],
        "oidc_subjects":[],"produce_bytes_per_second":0,"fetch_bytes_per_second":0,"requests_per_second":0,
        "connections":0}],"acls":[{"user":"ann","resource":"topic","name":"t","prefixed":false,
        "operation":"read","deny":true,"host":null}]}}"#;
    let check = |text: &str| serde_json::from_str::<Manifest>(text).unwrap().check(1);
    check(text).unwrap();
    for (from, to) in [
        ("00000000-", "../"),
        (r#""start":2"#, r#""start":3"#),
        (r#""0":"#, r#""1":"#),
        (r#""run":1"#, r#""run":2"#),
    ] {
        assert!(check(&text.replace(from, to)).is_err(), "{to}");
    }
}

#[test]
fn batches_are_cut_at_any_offset() {
    for end in 0..7 {
        let chunk = [batch(0, &[90, 10], 1), batch(2, &[20, 40, 30], 1), batch(5, &[10], 1)];
        let chunk = chunk.into_iter().map(|bytes| (Header::parse(&bytes).unwrap(), bytes)).collect();
        let kept = cut(chunk, end.into()).unwrap();
        assert_eq!(kept.iter().map(|bytes| Header::parse(bytes).unwrap().count).sum::<i32>(), end);
    }
}
