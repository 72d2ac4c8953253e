//! Finds the user of a certificate's subject. Subjects are compared as parsed names, because every tool spells them differently.
//!
//! The catalog stores subjects as they were written, so brokers of all releases apply the same commands.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use caudal_broker_state::{Access, SubjectKind};
use encoding_rs::UTF_16BE;
use parking_lot::Mutex;
use x509_cert::der::asn1::{Any, ObjectIdentifier};
use x509_cert::der::oid::db::DB;
use x509_cert::der::{Decode, Tag, Tagged};

/// Attribute names of OpenSSL, Java and Windows that the OID database lacks.
const ALIASES: [(&str, &str); 10] = [
    ("E", "1.2.840.113549.1.9.1"),
    ("S", "2.5.4.8"),
    ("T", "2.5.4.12"),
    ("G", "2.5.4.42"),
    ("GN", "2.5.4.42"),
    ("DNQ", "2.5.4.46"),
    ("organizationIdentifier", "2.5.4.97"),
    ("jurisdictionL", "1.3.6.1.4.1.311.60.2.1.1"),
    ("jurisdictionST", "1.3.6.1.4.1.311.60.2.1.2"),
    ("jurisdictionC", "1.3.6.1.4.1.311.60.2.1.3"),
];

/// A distinguished name: its relative names in the order of RFC 4514, each with its attributes sorted.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Name(Vec<Vec<(ObjectIdentifier, Value)>>);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    /// Compared exactly, whichever ASN.1 string type it had.
    Text(String),
    /// DER of any other type.
    Encoded(Vec<u8>),
}

/// The stored spellings of each name.
type Spellings = BTreeMap<Name, Vec<Arc<str>>>;

/// An index of the users' certificate subjects. It is rebuilt when it is needed after a change of users.
#[derive(Default)]
pub(super) struct Subjects(Mutex<(Weak<Access>, Spellings)>);

impl Subjects {
    /// The stored subject that is the same name as `subject`, if a user has it. An identical spelling has priority.
    ///
    /// # Errors
    /// Several users have it in different spellings.
    pub(super) fn stored(
        &self,
        access: &Arc<Access>,
        subject: &Arc<str>,
    ) -> Result<Option<Arc<str>>, String> {
        let user = |subject: &Arc<str>| access.of_subject(SubjectKind::Certificate, subject);
        if user(subject).is_some() {
            return Ok(Some(Arc::clone(subject)));
        }
        let mut index = self.0.lock();
        if !Weak::ptr_eq(&index.0, &Arc::downgrade(access)) {
            *index = (Arc::downgrade(access), spellings(access));
        }
        match Name::parse(subject).and_then(|name| index.1.get(&name)).map(Vec::as_slice) {
            Some([first, others @ ..]) if others.iter().all(|other| user(other) == user(first)) => {
                Ok(Some(Arc::clone(first)))
            }
            Some(_) => Err(format!(
                "the certificate subject \"{subject}\" is mapped to several users: map it to only one"
            )),
            None => Ok(None),
        }
    }
}

fn spellings(access: &Access) -> Spellings {
    let mut all = Spellings::new();
    let subjects = access.users().flat_map(|user| &user.subjects);
    for (_, subject) in subjects.filter(|(kind, _)| *kind == SubjectKind::Certificate) {
        if let Some(name) = Name::parse(subject) {
            all.entry(name).or_default().push(Arc::clone(subject));
        }
    }
    all
}

impl Name {
    /// Reads RFC 4514 with the spaces and quotes of RFC 1779, or the `/O=Shop/CN=billing` of OpenSSL's `-subj`.
    pub fn parse(text: &str) -> Option<Name> {
        let text = text.strip_prefix("subject=").unwrap_or(text).trim_start();
        let (mut rest, separator) = text.strip_prefix('/').map_or((text, b','), |rest| (rest, b'/'));
        let (mut names, mut attributes) = (Vec::new(), Vec::new());
        loop {
            let (key, after) = rest.split_once('=')?;
            let (value, after) = value(after.trim_start_matches(' '), separator)?;
            attributes.push((attribute(key.trim())?, value));
            if !after.starts_with('+') {
                attributes.sort();
                names.push(std::mem::take(&mut attributes));
            }
            match after.get(1..) {
                Some(next) => rest = next,
                None => break,
            }
        }
        if separator == b'/' {
            names.reverse();
        }
        Some(Name(names))
    }
}

fn attribute(key: &str) -> Option<ObjectIdentifier> {
    let alias = ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(key));
    let key = alias.map_or(key.trim_start_matches("OID."), |(_, oid)| oid);
    if key.starts_with(|first: char| first.is_ascii_digit()) {
        // The parser of OIDs overflows on long arcs.
        let is_short = key.split('.').all(|arc| arc.len() <= 9);
        return is_short.then(|| key.parse().ok())?;
    }
    DB.by_name(key).copied()
}

/// Reads one value. Also returns the remaining text, which is empty or begins with `+` or the separator.
fn value(text: &str, separator: u8) -> Option<(Value, &str)> {
    let (bytes, mut at, mut quoted) = (text.as_bytes(), 0, false);
    // Spaces at the end count only if they are escaped or quoted.
    let (mut value, mut significant) = (Vec::new(), 0);
    while let Some(&byte) = bytes.get(at).filter(|byte| quoted || ![b'+', separator].contains(byte)) {
        at += 1;
        match byte {
            b'"' if quoted || at == 1 => quoted = !quoted,
            b'\\' => {
                let pair = bytes.get(at..at + 2).and_then(|digits| Some(hex::decode(digits).ok()?[0]));
                value.push(pair.or(bytes.get(at).copied())?);
                at += if pair.is_some() { 2 } else { 1 };
            }
            _ => value.push(byte),
        }
        if quoted || byte != b' ' {
            significant = value.len();
        }
    }
    value.truncate(significant);
    let value = match text.starts_with('#') {
        true => decoded(hex::decode(&value[1..]).ok()?),
        false => Value::Text(String::from_utf8(value).ok()?),
    };
    (!quoted).then_some((value, text.get(at..)?))
}

/// The value of `#` and hexadecimal DER.
fn decoded(der: Vec<u8>) -> Value {
    let text = Any::from_der(&der).ok().and_then(|any| match (any.tag(), any.value()) {
        (Tag::Utf8String | Tag::PrintableString | Tag::Ia5String | Tag::NumericString, bytes) => {
            String::from_utf8(bytes.to_vec()).ok()
        }
        (Tag::TeletexString, latin1) => Some(latin1.iter().copied().map(char::from).collect()),
        (Tag::BmpString, bytes) => {
            UTF_16BE.decode_without_bom_handling_and_without_replacement(bytes).map(String::from)
        }
        _ => None,
    });
    text.map_or(Value::Encoded(der), Value::Text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use x509_cert::attr::AttributeTypeAndValue;

    use super::*;

    #[test]
    fn the_spellings_of_common_tools_are_one_name() {
        let name = Name::parse(r"EMAIL=j@example.com,CN=Jürgen,O=Shop\, Inc,C=DE").unwrap();
        for spelling in [
            r"subject=emailAddress=j@example.com,CN=J\C3\BCrgen,O=Shop\, Inc,C=DE",
            r#"EMAILADDRESS=j@example.com, CN=Jürgen, O="Shop, Inc", C=DE"#,
            r"1.2.840.113549.1.9.1=#160d6a406578616d706c652e636f6d,CN=Jürgen,O=Shop\2c Inc,C=DE",
            r"E = j@example.com , OID.2.5.4.3=#1e0c004a00fc007200670065006e,o=Shop\, Inc,c=DE",
            "/C=DE/O=Shop, Inc/CN=Jürgen/emailAddress=j@example.com",
        ] {
            assert_eq!(Name::parse(spelling).as_ref(), Some(&name), "{spelling}");
        }
        assert_eq!(Name::parse("CN=a+UID=b").unwrap(), Name::parse("UID=b + CN=a").unwrap());
    }

    #[test]
    fn different_names_stay_different() {
        let names = [
            "CN=a,O=b",
            "O=b,CN=a",
            "CN=A,O=b",
            "CN=a+O=b",
            r"CN=a\,O=b",
            r"CN=a\ ,O=b",
            "CN=a,OU=b",
            "CN=a",
            r"CN=\#0c0161",
            "CN=#040161",
        ];
        let parsed: std::collections::BTreeSet<_> = names.map(|name| Name::parse(name).unwrap()).into();
        assert_eq!(parsed.len(), names.len());
        for malformed in
            ["", "billing", "CN=a,", "nonsense=a", "CN=\"a", "CN=a\\", r"CN=\ff", "CN=#0", "1.99999999999=a"]
        {
            assert_eq!(Name::parse(malformed), None, "{malformed}");
        }
    }

    proptest! {
        #[test]
        fn no_value_in_a_certificate_is_read_as_another_name(text in "[ #\"+,/=\\\\0aü\\n]{0,8}") {
            let oid = attribute("CN").unwrap();
            let printed = AttributeTypeAndValue { oid, value: Any::new(Tag::Utf8String, text.as_bytes()).unwrap() };
            prop_assert_eq!(Name::parse(&printed.to_string()), Some(Name(vec![vec![(oid, Value::Text(text))]])));
        }

        #[test]
        fn no_text_panics(text in "(CN=|/|[0-9.]{1,12}=|[ #\"+,=\\\\0aü]){0,10}") {
            Name::parse(&text);
        }
    }
}
