//! Keys and values without a schema.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde_json::Value;
use serde_json::value::RawValue;

use super::*;

/// Separated by spaces.
const DOCUMENTS: &str = r#"null true 0 -1 300 1.0 1.5 -0.0 1e999 18446744073709551615 18446744073709551616 "" "1" "New" "a\n" [] [1]
    [1,2] [1,2,3] {} {"v":1} {"v":null} {"v":1,"v":2} {"v":1,"x":"\ud800"} {"v":1,"x":1e999} {"New":null} {"1":2} {"01":2}
    {"Pair":[1,2]} {"Named":{"v":1}} {"t":"Named","v":1} {"t":0,"v":1} {"t":"Pair","c":[1,2]} {"c":[1,2],"t":"Pair"} {"v": x"#;

fn agrees<T: DeserializeOwned + Debug>() {
    for document in DOCUMENTS.split_whitespace() {
        let found = stored::json::<T>(Some(document.as_bytes()), None).ok();
        let expected = serde_json::from_str::<T>(document).ok();
        assert_eq!(
            format!("{found:?}"),
            format!("{expected:?}"),
            "{document} as {}",
            std::any::type_name::<T>()
        );
    }
}

#[test]
fn json_is_accepted_and_rejected_as_by_serde_json() {
    #[derive(Debug, Serialize, Deserialize)]
    enum External {
        New,
        Pair(u8, u8),
        Named { v: u8 },
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "t")]
    enum Internal {
        Named { v: u8 },
    }
    #[derive(Debug, Serialize, Deserialize)]
    #[serde(tag = "t", content = "c")]
    enum Adjacent {
        Pair(u8, u8),
    }
    agrees::<()>();
    agrees::<Option<bool>>();
    agrees::<u8>();
    agrees::<i64>();
    agrees::<u128>();
    agrees::<f32>();
    agrees::<f64>();
    agrees::<char>();
    agrees::<String>();
    agrees::<std::ffi::CString>();
    agrees::<(u8, u8)>();
    agrees::<One<Option<u8>>>();
    agrees::<Flat<One<u8>>>();
    agrees::<BTreeMap<u8, u8>>();
    agrees::<External>();
    agrees::<Internal>();
    agrees::<Adjacent>();
    agrees::<Value>();
    agrees::<Box<RawValue>>();
}

#[test]
fn a_raw_value_keeps_its_text() {
    let value: One<Box<RawValue>> = stored::json(Some(br#"{"v": [1.10,  "\u0041"] }"#), None).unwrap();
    assert_eq!(value.v.get(), r#"[1.10,  "\u0041"]"#);
    let writer = avro(&[("v", DECIMAL)]);
    assert_eq!(read::<Box<RawValue>>(&One { v: 1 }, &writer, &writer).get(), r#"{"v":1.000000000000000000}"#);
}

#[test]
fn an_error_names_its_field() {
    let error = stored::json::<One<Vec<One<f32>>>>(Some(br#"{"v":[{"v":1},{"v":1e99}]}"#), None).unwrap_err();
    assert_eq!(error.to_string(), "field `v[1].v`: 1e99 is out of range for f32");
}

#[test]
fn a_key_is_json_or_plain_text() {
    for text in ["customer-7", "17", "007", " 1.50", "true", "null", "", "{}"] {
        assert_eq!(stored::plain_key::<String>(Some(text.as_bytes())).unwrap(), text);
    }
    assert_eq!(stored::plain_key::<String>(Some(br#""a""#)).unwrap(), "a");
    assert_eq!(stored::plain_key(Some(b"17")), Ok(17));
    assert_eq!(stored::plain_key(Some(b"Paid")), Ok(State::Paid));
    assert_eq!(stored::plain_key(None), Ok(None::<String>));
    assert!(stored::plain_key::<String>(None).is_err());
    assert!(stored::plain_key::<String>(Some(b"\xff")).is_err());
}
