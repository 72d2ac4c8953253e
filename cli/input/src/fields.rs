//! Finds top-level fields of a JSON document, without building the others.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer as _, IgnoredAny, MapAccess, Visitor};
use serde_json::{Deserializer, Value};

/// Validates a document, and returns the values of the fields with these names. Of two fields with one name, the last counts.
pub(crate) fn find(document: &[u8], names: [Option<&str>; 2]) -> serde_json::Result<[Option<Value>; 2]> {
    if names == [None, None] || !document.starts_with(b"{") {
        return serde_json::from_slice(document).map(|IgnoredAny| [None, None]);
    }

    let mut deserializer = Deserializer::from_slice(document);
    let values = deserializer.deserialize_map(Fields(names))?;
    deserializer.end()?;
    Ok(values)
}

struct Fields<'a>([Option<&'a str>; 2]);

/// It is copied only if it contains an escape.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = [Option<Value>; 2];

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        let mut values = [None, None];
        while let Some(Name(name)) = object.next_key()? {
            match self.0.map(|wanted| wanted == Some(&*name)) {
                [false, false] => object.next_value().map(|IgnoredAny| ())?,
                [true, false] => values[0] = Some(object.next_value()?),
                [false, true] => values[1] = Some(object.next_value()?),
                [true, true] => values.fill(Some(object.next_value()?)),
            }
        }
        Ok(values)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_those_of_the_whole_tree() {
        for text in [r#"{"a":1,"n":{"a":2,"b":3},"\u0062":"x"}"#, r#"{"a":1,"a":[2]}"#, "{}", r#"["a"]"#, "7"]
        {
            let tree: Value = serde_json::from_str(text).unwrap();
            for names in [[Some("a"), Some("b")], [None, Some("a")], [Some("a"), Some("a")]] {
                let expected = names.map(|name| tree.get(name?).cloned());
                assert_eq!(find(text.as_bytes(), names).unwrap(), expected, "{text}");
            }
        }

        for text in [r#"{"a":1,"b":tru}"#, r#"{"a":1,}"#, r#"{"a":1}x"#] {
            assert!(find(text.as_bytes(), [Some("a"), None]).is_err(), "{text}");
        }
    }
}
