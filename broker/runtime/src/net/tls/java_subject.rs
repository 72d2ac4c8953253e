//! Spells a certificate's subject as Java's `X500Principal.getName()` does, which is the text that Kafka's mapping rules see.

use encoding_rs::UTF_16BE;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::asn1::Any;
use x509_cert::der::{Encode, Tag, Tagged};
use x509_cert::name::Name;

/// The attributes that have a keyword in RFC 2253. Java writes every other one as its OID and its DER in hexadecimal.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// The subject in Java's spelling.
///
/// Returns `None` if a value is not valid text or has a control character. Java replaces invalid bytes, which gives different
/// subjects the same spelling, and its patterns treat line breaks differently.
pub fn java_subject(subject: &Name) -> Option<String> {
    let mut relative_names = Vec::new();
    for relative_name in subject.0.iter().rev() {
        let attributes: Option<Vec<String>> = relative_name.0.iter().map(spell_attribute).collect();
        relative_names.push(attributes?.join("+"));
    }
    Some(relative_names.join(","))
}

fn spell_attribute(attribute: &AttributeTypeAndValue) -> Option<String> {
    let oid = attribute.oid.to_string();
    let Some((_, keyword)) = KEYWORDS.iter().find(|(known, _)| *known == oid) else {
        return Some(format!("{oid}={}", hexadecimal(&attribute.value)?));
    };
    let bytes = attribute.value.value();
    let text: String = match attribute.value.tag() {
        Tag::Utf8String => str::from_utf8(bytes).ok()?.to_owned(),
        Tag::PrintableString | Tag::Ia5String | Tag::TeletexString => {
            bytes.iter().copied().map(char::from).collect()
        }
        // Java 17 reads these bytes as UTF-8, so that other characters can spell an ASCII name. Java 25 decodes them.
        Tag::BmpString => UTF_16BE.decode_without_bom_handling_and_without_replacement(bytes)?.into_owned(),
        _ => return Some(format!("{keyword}={}", hexadecimal(&attribute.value)?)),
    };
    if text.contains(char::is_control) {
        return None;
    }
    Some(format!("{keyword}={}", escape(&text)))
}

fn hexadecimal(value: &Any) -> Option<String> {
    Some(format!("#{}", hex::encode(value.to_der().ok()?)))
}

/// Unlike RFC 4514, Java escapes every `=` and `#`, and all leading and trailing spaces.
fn escape(text: &str) -> String {
    let start = text.len() - text.trim_start_matches(' ').len();
    let end = text.trim_end_matches(' ').len();
    let mut escaped = String::new();
    for (position, character) in text.char_indices() {
        if ",=+<>#;\"\\".contains(character) || position < start || position >= end {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
