//! Frames and headers, and fields at their limits.

use bytes::{Bytes, BytesMut};
use uuid::Uuid;

use super::{read, write};
use crate::messages::{api_versions, fetch, metadata, offset_fetch, produce};
use crate::{
    Api, Error, ErrorCode, Flaw, Output, REQUEST_ELEMENTS_MAX, Records, RequestHeader, next_request,
    read_response, request_size,
};

fn sent(output: &mut Output) -> BytesMut {
    output.take().concat().as_slice().into()
}

#[test]
fn requests_come_one_after_another_and_in_pieces() {
    let mut output = Output::default();
    let request = metadata::Request { topics: None, ..Default::default() };
    for version in Api::Metadata.versions().skip(1) {
        output.request(version, i32::from(version), "me", &request);
    }
    let mut received = BytesMut::new();
    let mut versions = Vec::new();
    for byte in sent(&mut output) {
        received.extend_from_slice(&[byte]);
        while let Some(frame) = next_request(&mut received).unwrap() {
            let (header, body) = RequestHeader::read(frame).unwrap();
            assert_eq!((header.api, header.correlation_id), (Api::Metadata, i32::from(header.version)));
            assert_eq!(header.client_id.as_deref(), Some("me"));
            assert_eq!(header.body::<metadata::Request>(body).unwrap(), request);
            versions.push(header.version);
        }
    }
    assert_eq!(versions, Vec::from_iter(1..=13));
    assert!(received.is_empty());
}

#[test]
fn bytes_after_the_last_field_of_a_request_are_ignored() {
    // librdkafka writes "all topics" as four zero bytes, where a compact length has one.
    let header = RequestHeader { api: Api::Metadata, version: 13, correlation_id: 1, client_id: None };
    let request: metadata::Request = header.body(Bytes::from_static(&[0, 0, 0, 0, 1, 0, 0])).unwrap();
    assert_eq!(request.topics, None);
}

#[test]
fn responses_are_read_in_every_version() {
    for version in Api::ApiVersions.versions() {
        let mut output = Output::default();
        let response = api_versions::Response::of(Api::ALL);
        output.response(version, 7, &response);
        // The response follows immediately after the number, without tagged fields in between.
        let frame = sent(&mut output).freeze();
        assert_eq!(frame[4..10], [0, 0, 0, 7, 0, 0]);
        assert_eq!(read_response(version, frame.slice(4..)), Ok((7, response)));
    }
}

#[test]
fn other_protocols_and_impossible_sizes_are_told_early() {
    for (bytes, protocol) in [
        (&b"\x16\x03\x01\x02\x00\x01"[..], "TLS"),
        (b"GET / HTTP/1.1\r\n", "HTTP"),
        (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "HTTP/2 or gRPC"),
    ] {
        assert_eq!(request_size(bytes), Err(Error::Protocol { protocol }));
    }
    let size =
        |length: i32, key: i16| request_size(&[&length.to_be_bytes()[..], &key.to_be_bytes()].concat());
    assert_eq!(size(100 << 20, 0), Ok(Some((100 << 20) + 4)));
    assert_eq!(size(16 << 20, 3), Ok(Some((16 << 20) + 4)));
    for (length, key) in [((100 << 20) + 1, 0), ((16 << 20) + 1, 3), (i32::MAX, 0), (9, 3), (0, 3), (-1, 3)] {
        assert!(matches!(size(length, key), Err(Error::FrameSize { bytes, .. }) if bytes == length));
    }
    assert_eq!(request_size(&[0, 0, 1, 0, 0]), Ok(None));
    assert!(request_size(&[0x7f, 0xff, 0xff, 0xff]).is_err());
}

#[test]
fn unknown_apis_and_versions_are_told_apart() {
    let header = |key: i16, version: i16| {
        let numbers = [&key.to_be_bytes()[..], &version.to_be_bytes(), &5i32.to_be_bytes(), &[0xff; 2]];
        RequestHeader::read(numbers.concat().into()).unwrap_err()
    };
    assert_eq!(header(999, 0), Error::UnknownApi { key: 999 });
    let unsupported = Error::UnsupportedVersion { api: Api::ApiVersions, version: 99, correlation_id: 5 };
    assert_eq!(header(18, 99), unsupported);
    assert_eq!(unsupported.to_string(), "ApiVersions has the versions 0 to 5, not 99");
    assert!(RequestHeader::read(Bytes::from_static(&[0; 7])).is_err());
}

#[test]
fn large_records_are_not_copied_on_either_way() {
    let batch = Bytes::from(vec![1; 100_000]);
    let small = Bytes::from(vec![2; 100]);
    let records = Records(vec![batch.clone(), small.clone(), batch.clone()]);
    let partition = fetch::PartitionResult { records, ..Default::default() };
    let topic = fetch::TopicResult { partitions: vec![partition], ..Default::default() };
    let response = fetch::Response { responses: vec![topic.clone(), topic], ..Default::default() };
    let mut output = Output::default();
    output.response(16, 1, &response);
    let chunks = output.take();
    assert_eq!(chunks.iter().filter(|chunk| chunk.as_ptr() == batch.as_ptr()).count(), 4);
    assert_eq!(chunks.len(), 9);
    assert!(output.take().is_empty());

    let frame = Bytes::from(chunks.concat());
    assert_eq!(frame[..4], (frame.len() as i32 - 4).to_be_bytes());
    let (_, read) = read_response::<fetch::Response>(16, frame.slice(4..)).unwrap();
    let whole = [&batch[..], &small, &batch].concat();
    for topic in &read.responses {
        let records = &topic.partitions[0].records;
        assert_eq!(records.0, [Bytes::from(whole.clone())]);
        assert!(frame.as_ptr_range().contains(&records.0[0].as_ptr()));
    }
}

#[test]
fn null_is_empty_where_a_version_has_no_null() {
    let topic = metadata::TopicResult { topic_id: Uuid::from_u128(1), ..Default::default() };
    let response = metadata::Response { topics: vec![topic], ..Default::default() };
    let name = |version| {
        let read: metadata::Response =
            read(Api::Metadata, version, write(Api::Metadata, version, &response)).unwrap();
        read.topics[0].name.clone()
    };
    assert_eq!((name(11).as_deref(), name(12)), (Some(""), None));
}

#[test]
fn text_too_long_for_clients_is_cut_between_characters() {
    let long = "ü".repeat(20_000);
    let config = crate::messages::alter_configs::ResourceResult {
        error_message: Some(long.clone().into()),
        ..Default::default()
    };
    let response = crate::messages::alter_configs::Response { responses: vec![config], ..Default::default() };
    let bytes = |version| {
        let written = write(Api::AlterConfigs, version, &response);
        let read: crate::messages::alter_configs::Response =
            read(Api::AlterConfigs, version, written).unwrap();
        read.responses[0].error_message.as_ref().map(|text| text.len())
    };
    assert_eq!((bytes(1), bytes(2)), (Some(32_766), Some(32_766)));
}

#[test]
fn unknown_tagged_fields_are_skipped() {
    let request = produce::Request { acks: 1, ..Default::default() };
    let mut bytes = write(Api::Produce, 9, &request).to_vec();
    assert_eq!(bytes.pop(), Some(0));
    bytes.extend([2, 0, 1, 9, 0xff, 0x01, 3, 1, 2, 3]);
    assert_eq!(read(Api::Produce, 9, bytes.clone().into()), Ok(request));
    bytes.pop();
    let cut = read::<produce::Request>(Api::Produce, 9, bytes.into()).unwrap_err();
    assert_eq!(cut.flaw, Flaw::Ends);
}

#[test]
fn a_request_has_so_many_elements_and_no_more() {
    let header = RequestHeader { api: Api::Metadata, version: 9, correlation_id: 0, client_id: None };
    let flaw = |topics: usize, tagged: &[u8]| {
        let topic = metadata::Topic { name: Some("topic".into()), ..Default::default() };
        let request = metadata::Request { topics: Some(vec![topic; topics]), ..Default::default() };
        let mut bytes = write(Api::Metadata, 9, &request).to_vec();
        bytes.truncate(bytes.len() - 1);
        bytes.extend(tagged);
        match header.body::<metadata::Request>(bytes.into()) {
            Err(Error::Malformed { misread, .. }) => Some(misread.flaw),
            read => read.map(|_| None).unwrap(),
        }
    };
    let too_many = Some(Flaw::TooMany { max: REQUEST_ELEMENTS_MAX });
    assert_eq!((flaw(REQUEST_ELEMENTS_MAX, &[0]), flaw(REQUEST_ELEMENTS_MAX + 1, &[0])), (None, too_many));
    // 100,001 unknown fields.
    assert_eq!(flaw(0, &[0xa1, 0x8d, 0x06]), too_many);
}

#[test]
fn short_names_are_read_however_many_there_are() {
    let group = offset_fetch::Group { group_id: "g".into(), ..Default::default() };
    let request = offset_fetch::Request { groups: vec![group; 10_000], ..Default::default() };
    let bytes = write(Api::OffsetFetch, 8, &request);
    assert_eq!(read(Api::OffsetFetch, 8, bytes), Ok(request));
}

#[test]
fn text_has_the_same_limit_in_every_version() {
    let read = |length: u32| {
        // Version 7 begins with the group's name, and has no topics in that place.
        let mut bytes = BytesMut::new();
        let mut number = length + 1;
        while number > 0x7f {
            bytes.extend_from_slice(&[number as u8 | 0x80]);
            number >>= 7;
        }
        bytes.extend_from_slice(&[number as u8]);
        bytes.resize(bytes.len() + length as usize, b'g');
        bytes.extend_from_slice(&[0, 0, 0]);
        read::<offset_fetch::Request>(Api::OffsetFetch, 7, bytes.freeze())
    };
    assert_eq!(read(32_767).unwrap().group_id.len(), 32_767);
    assert_eq!(read(32_768).unwrap_err().flaw, Flaw::LongText { length: 32_768, max: 32_767 });
}

#[test]
fn a_misread_names_the_innermost_field() {
    let topic = produce::Topic { name: "t".into(), ..Default::default() };
    let request = produce::Request { topic_data: vec![topic], ..Default::default() };
    let bytes = write(Api::Produce, 3, &request);
    let misread = read::<produce::Request>(Api::Produce, 3, bytes.slice(..bytes.len() - 1)).unwrap_err();
    assert_eq!(misread.to_string(), "`partition_data`: the message ends before it does");
}

#[test]
fn error_codes_have_the_names_that_clients_show() {
    assert_eq!(ErrorCode::UNKNOWN_TOPIC_ID.to_string(), "UNKNOWN_TOPIC_ID (100)");
    assert_eq!(ErrorCode(999).to_string(), "error code 999");
    assert_eq!(ErrorCode::default(), ErrorCode::NONE);
}

#[test]
fn consumers_understand_each_other() {
    use crate::messages::consumer_protocol::{self, Subscription, Topic};

    let owned = Topic { topic: "t".into(), partitions: vec![1, 2] };
    let newest = Subscription {
        topics: vec!["t".into()],
        owned_partitions: vec![owned],
        generation_id: 7,
        ..Default::default()
    };
    let bytes = consumer_protocol::write(&newest);
    assert_eq!(consumer_protocol::read(bytes.clone()), Ok(newest.clone()));
    // A newer version has more fields at its end.
    let newer = [&[0, 4][..], &bytes[2..], &[1, 2, 3]].concat();
    assert_eq!(consumer_protocol::read(newer.into()), Ok(newest));
    let oldest = b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff";
    let expected = Subscription { topics: vec!["t".into()], ..Default::default() };
    assert_eq!(consumer_protocol::read(Bytes::from_static(oldest)), Ok(expected));
    assert!(consumer_protocol::read::<Subscription>(Bytes::from_static(b"\0\x01\x7f\xff\xff\xff")).is_err());
}

#[test]
fn output_is_sent_whole_and_in_order_however_much_each_write_takes() {
    let batches = [600, 10, 700, 800].map(|bytes| (0..bytes).map(|at| (at % 251) as u8).collect::<Bytes>());
    let partition = fetch::PartitionResult { records: Records(batches.into()), ..Default::default() };
    let topic = fetch::TopicResult { partitions: vec![partition; 2], ..Default::default() };
    let response = fetch::Response { responses: vec![topic], ..Default::default() };
    let mut output = Output::default();
    // In version 4, a value ends the frame.
    for (version, step) in
        [4, 16].into_iter().flat_map(|version| [1, 7, 600, 650, 9000].map(|it| (version, it)))
    {
        output.response(version, 1, &response);
        let expected = output.take().concat();
        output.response(version, 1, &response);
        let mut sent = Vec::<u8>::new();
        while !output.is_empty() {
            assert_eq!(output.len(), expected.len() - sent.len());
            let mut pieces = [std::io::IoSlice::new(&[]); 3];
            let count = output.pieces(&mut pieces, 1000);
            let before = sent.len();
            sent.extend(pieces[..count].iter().flat_map(|piece| piece.iter()).take(step));
            output.advance(sent.len() - before);
        }
        assert_eq!(sent, expected);
    }
}
