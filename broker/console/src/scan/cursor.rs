//! The position of a scan in each of its partitions, as a parameter of a URL.

use std::fmt;

use bytes::Bytes;

use crate::reply::Failure;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The offsets mean nothing in another topic of the same name.
    pub topic_id: Bytes,
    /// In the order of the partitions; `None` for one that has not been available yet.
    pub offsets: Vec<Option<i64>>,
}

impl Cursor {
    /// `None` if the text is empty.
    pub(crate) fn parse(text: &str) -> Result<Option<Cursor>, Failure> {
        let parse = || {
            let mut parts = text.split('.');
            let topic_id = hex::decode(parts.next()?).ok()?.into();
            let offsets =
                parts.map(|part| if part == "x" { Some(None) } else { part.parse().ok().map(Some) });
            Some(Cursor { topic_id, offsets: offsets.collect::<Option<_>>()? })
        };
        let invalid =
            || Failure::invalid("the position in this address is not valid: start the search again");
        (!text.is_empty()).then(|| parse().ok_or_else(invalid)).transpose()
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(&self.topic_id))?;
        self.offsets.iter().try_for_each(|offset| match offset {
            Some(offset) => write!(f, ".{offset}"),
            None => f.write_str(".x"),
        })
    }
}

#[cfg(test)]
proptest::proptest! {
    #[test]
    fn a_cursor_is_read_as_it_was_written(id: [u8; 16], offsets: Vec<Option<i64>>, other in "[0-9a-fx.é-]{0,9}") {
        let cursor = Cursor { topic_id: id.to_vec().into(), offsets };
        proptest::prop_assert_eq!(Cursor::parse(&cursor.to_string()), Ok(Some(cursor)));
        proptest::prop_assert_eq!(Cursor::parse(&other) == Ok(None), other.is_empty());
    }
}
