//! Prints a record as a JSON object on one line.

use caudal_client::Record;
use caudal_display::json_text::embeddable;
use caudal_display::record::Document;

/// The record's value on one line, if it is JSON.
pub(super) fn embedded_value(record: &Record) -> Option<String> {
    // In valid JSON, a line break can occur only between tokens.
    embeddable(record.value.as_deref()?).map(|json| json.replace(['\r', '\n'], " "))
}

/// Appends the object and a newline. `key` and `value` are JSON, if they have been decoded.
pub(super) fn write(
    record: &Record,
    [key, value]: [Option<&str>; 2],
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    let document = Document::new(
        (&record.topic, record.partition, record.offset),
        record.timestamp_ms,
        (
            record.key.as_deref().filter(|_| key.is_none()),
            record.value.as_deref().filter(|_| value.is_none()),
        ),
        record.headers.iter().map(|header| (&header.key, header.value.as_ref())),
    );
    document.write([key, value], out)?;
    out.push(b'\n');
    Ok(())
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
        write(record, [None, None], &mut out).unwrap();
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
