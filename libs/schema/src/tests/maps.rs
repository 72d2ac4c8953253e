//! Maps that precede nested messages, and large imports.

use super::*;

const NESTED: &str =
    "message Created { optional string a = 1; } message Cancelled { optional string b = 1; }";

fn parse(text: &str) -> Schema {
    Schema::parse(Format::Protobuf, text, &[]).unwrap()
}

fn index(schema: &Schema, message: &str) -> u8 {
    schema.message_indexes(Some(message)).unwrap()[2] / 2
}

/// Each of these has the fields in another order than the messages that they declare.
fn bodies() -> [String; 3] {
    [
        format!("map<string, string> labels = 2; optional int32 n = 1; {NESTED}"),
        format!(
            "map<int32, Created> a = 1; message First {{}} map<int32, int32> b = 2; {NESTED} map<bool, bool> c = 3;"
        ),
        format!("map<string, string> labels = 1; optional group G = 2 {{ optional int32 n = 3; }} {NESTED}"),
    ]
}

#[test]
fn the_served_text_has_no_entry_messages_and_the_stored_indexes() {
    for body in bodies() {
        let text = proto(2, &format!("message Order {{ {body} }}")).canonical();
        let stored = parse(&text);
        let served = stored.served(&text);
        assert!(text.contains("map_entry") && !served.contains("map_entry"), "{served}");
        // This is how Java counts: the messages that the text declares. They all precede the maps, so Go agrees.
        let is_message = |line: &&str| line.starts_with("  message ") || line.contains(" group ");
        let declared = served.lines().take_while(|line| !line.contains("map<")).filter(is_message);
        let position = declared.into_iter().position(|line| line.contains("Cancelled"));
        assert_eq!(position, Some(index(&stored, "Order.Cancelled").into()), "{served}");
        let again = parse(served);
        assert_eq!(index(&again, "Order.Cancelled"), index(&stored, "Order.Cancelled"));
        assert!(again.canonical() == text || body.contains("group"), "{served}");
        assert_eq!(stored.incompatibilities(&again), []);
    }
}

#[test]
fn the_skipping_form_is_stable_and_needs_no_placeholder() {
    for (body, expected) in bodies().iter().zip([1, 2, 2]) {
        let schema = proto(2, &format!("message Order {{ {body} }}"));
        let text = &schema.map_forms().unwrap().skipping;
        let skipping = parse(text);
        assert_eq!([&skipping.canonical(), &skipping.normalized()], [text; 2]);
        assert_eq!((skipping.served(text), index(&skipping, "Order.Cancelled")), (&**text, expected));
        assert!(skipping.map_forms().is_none() && skipping.incompatibilities(&schema).is_empty());
    }
}

#[test]
fn a_message_that_is_only_named_like_a_placeholder_stays() {
    for more in [
        "message MEntryPlaceholder { int32 n = 1; }",
        "message MEntryPlaceholder {} MEntryPlaceholder p = 2;",
    ] {
        let text = proto(3, &format!("message A {{ map<int32, int32> m = 1; {more} }}")).canonical();
        assert!(text.contains("message MEntryPlaceholder"), "{text}");
        assert_eq!(parse(&text).served(&text), text);
    }
}

#[test]
fn only_the_option_spells_out_an_entry() {
    let named =
        proto(2, &format!("message Order {{ map<int32, int32> sitemap_entry = 1; {NESTED} }} // map_entry"));
    assert_eq!(index(&named, "Order.Cancelled"), 1);
    let text = "syntax = 'proto3'; message A { repeated MEntry m = 1; message MEntry { option map_entry=true; int32 key = 1; int32 value = 2; } }";
    assert!(parse(text).served(text).contains("map<int32, int32> m"));
}

#[test]
fn only_the_used_types_of_an_import_take_memory() {
    let messages: String = (0..1000).map(|n| format!("message M{n} {{ string s = 1; E e = 2; }}")).collect();
    let library = format!("syntax = 'proto3'; enum E {{ Z = 0; }} {messages}");
    let text = "syntax = 'proto3'; import 'library'; message A { M7 m = 1; A next = 2; }";
    let schema =
        Schema::parse(Format::Protobuf, text, &[Reference { name: "library", text: &library }]).unwrap();
    assert!(schema.memory() * 100 < parse(&library).memory());
    let bytes = encode(&schema, "{'m':{'s':'x'}}").unwrap();
    assert_eq!(decode(&schema, &bytes).unwrap(), json("{'m':{'s':'x','e':'Z'}}"));
}
