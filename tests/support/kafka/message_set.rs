//! Kafka's message formats v0 and v1, which old producers send.

use bytes::BufMut;

use crate::batches::WHEN;

/// A message set with one message.
pub fn message(format: u8, codec: u8, key: Option<&str>, value: Option<&str>) -> Vec<u8> {
    let mut body = vec![format, codec];
    if format == 1 {
        body.put_i64(WHEN);
    }
    for field in [key, value] {
        body.put_i32(field.map_or(-1, |text| text.len() as i32));
        body.put_slice(field.unwrap_or_default().as_bytes());
    }
    let mut set = vec![0; 8];
    set.put_u32(4 + body.len() as u32);
    set.put_u32(crc32fast::hash(&body));
    [set, body].concat()
}
