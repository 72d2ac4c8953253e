//! Prints a record as a JSON object on one line.

use std::borrow::Cow;

use caudal_client::Record;
use caudal_display::json_text::{embeddable, on_one_line};
use caudal_display::record::write_document;

/// The record's value on one line, if it is JSON.
pub(super) fn embedded_value(record: &Record) -> Option<Cow<'_, str>> {
    embeddable(record.value.as_deref()?).map(on_one_line)
}

/// Appends the object and a newline. `decoded` has the key and the value as JSON, if they have been decoded.
pub(super) fn write(record: &Record, decoded: [Option<&str>; 2], out: &mut Vec<u8>) {
    write_document(
        (&record.topic, record.partition, record.offset),
        record.timestamp_ms,
        (record.key.as_deref(), record.value.as_deref()),
        decoded,
        record.headers.iter().map(|header| (&header.key, header.value.as_ref())),
        out,
    );
    out.push(b'\n');
}

/// Adds the field `version` to the object that [`write`] has appended last.
pub(super) fn add_version(version: &str, out: &mut Vec<u8>) {
    let field = format!(",\"version\":{}", serde_json::Value::from(version));
    let end = out.len() - "}\n".len();

    out.splice(end..end, field.into_bytes());
}

#[cfg(test)]
mod tests {
    use caudal_client::Header;

    use super::*;

    fn json(record: &Record) -> String {
        let mut out = Vec::new();
        write(record, [None, None], &mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn null_empty_text_and_bytes_are_told_apart() {
        let mut record = caudal_client::NewRecord::to("t").value("é\n").timestamp_ms(4).to_record(1, 2);
        record.leader_epoch = 3;
        record.headers = vec![Header { key: "h".into(), value: None }];
        assert_eq!(
            json(&record),
            "{\"topic\":\"t\",\"partition\":1,\"offset\":2,\"timestamp\":4,\"key\":null,\"value\":\"é\\n\",\
             \"headers\":[{\"key\":\"h\",\"value\":null}]}\n"
        );
        record.key = Some(vec![0xff].into());
        record.value = Some("".into());
        record.headers = vec![Header { key: "h".into(), value: Some(vec![0xfe].into()) }];
        assert_eq!(
            json(&record),
            "{\"topic\":\"t\",\"partition\":1,\"offset\":2,\"timestamp\":4,\"key\":\"/w==\",\"key_encoding\":\"base64\",\
             \"value\":\"\",\"headers\":[{\"key\":\"h\",\"value\":\"/g==\",\"value_encoding\":\"base64\"}]}\n"
        );
    }
}
