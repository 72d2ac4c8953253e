//! Oversized, deep and expanding input.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;

use super::*;
use crate::limits::{DEPTH_MAX, PROTO_DEPTH_MAX, REFERENCES_MAX, SCHEMA_BYTES_MAX};

/// Leaves a quarter of a thread's default stack for the caller.
fn on_small_stack(test: fn()) {
    std::thread::Builder::new().stack_size(1536 << 10).spawn(test).unwrap().join().unwrap();
}

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

/// Wraps bytes in a Protobuf field, `depth` times.
fn wrapped(number: u32, inner: Vec<u8>, depth: usize) -> Vec<u8> {
    (0..depth).fold(inner, |inner, _| {
        let mut outer = Vec::new();
        prost::encoding::bytes::encode(number, &inner, &mut outer);
        outer
    })
}

#[test]
fn sizes_are_limited() {
    let text = " ".repeat(SCHEMA_BYTES_MAX + 1);
    let reference = Reference { name: "a", text: &text };
    assert_error(Schema::parse(Format::Avro, &text, &[]), "the schema is larger");
    assert_error(Schema::parse(Format::Avro, "[]", &[reference; 4]), "its references are larger");
    assert_error(Schema::parse(Format::Avro, "[]", &[reference; REFERENCES_MAX + 1]), "more than 100");
    assert_error(Schema::parse(Format::Avro, &json(&record(&"a".repeat(513), &[])), &[]), "512 bytes");
    for (schema, bytes) in
        [(avro("'string'"), &b"\x0aabcde"[..]), (proto(3, "message A { int32 a = 1; }"), b"")]
    {
        assert_eq!(schema.decode(Payload::bare(bytes), 7).unwrap().len(), 7);
        assert_error(schema.decode(Payload::bare(bytes), 6), "more than 6 bytes");
    }
}

#[test]
fn deep_or_expanding_avro_is_rejected() {
    on_small_stack(|| {
        let arrays = |depth| json(&nested("{'type':'array','items':", "'null'", "}", depth));
        assert_error(Schema::parse(Format::Avro, &arrays(10_000), &[]), "128 levels");
        let (deepest, value) =
            (avro(&avro(&arrays(DEPTH_MAX)).normalized()), nested("[", "null", "]", DEPTH_MAX));
        assert_eq!(decode(&deepest, &encode(&deepest, &value).unwrap()).unwrap(), value);
        assert_error(decode(&avro(&arrays(1)), b"\xfe\xff\xff\xff\xff\x7f"), "expands");
        let endless = avro(&record("A", &[("a", "'A','default':{}")]));
        assert_error(decode(&endless, &[]), "128 levels");
        assert_error(encode(&endless, "{}"), "128 levels");
        let doubling = avro(&(1..=40).fold(record("T0", &[]), |inner, n| {
            record(
                &format!("T{n}"),
                &[("a", &format!("{inner},'default':{{}}")), ("b", &format!("'T{}','default':{{}}", n - 1))],
            )
        }));
        assert_error(doubling.validate(Payload::bare(&[])), "expands");
        assert_error(encode(&doubling, "{}"), "expands");
        assert_eq!(doubling.incompatibilities(&doubling), []);
        let ambiguous =
            avro(&record("A", &[("a", &format!("['A',{}]", record("B", &[("a", "['A','B']")])))]));
        assert_error(encode(&ambiguous, &nested("{'a':", "1", "}", 60)), "expands");
        let wide = avro(
            "{'type':'fixed','name':'D','size':2000000000,'logicalType':'decimal','precision':2000000000}",
        );
        assert_error(encode(&wide, "1"), "expands");
        assert_error(encode(&wide, "1e1999999999"), "expected a decimal");
    });
}

#[test]
fn a_comparison_is_bounded() {
    let union = |space: &str| {
        avro(&format!(
            "[{}]",
            (0..1_500).map(|n| record(&format!("{space}.T{n}"), &[])).collect::<Vec<_>>().join(",")
        ))
    };
    let reader = union("a");
    assert_eq!(reader.incompatibilities(&reader), []);
    assert_eq!(reader.incompatibilities(&union("b"))[0].rule, "TOO_COMPLEX");
}

#[test]
fn deep_or_expanding_protobuf_schemas_are_rejected() {
    on_small_stack(|| {
        let descriptor = |message| BASE64_STANDARD.encode(wrapped(4, message, 1));
        for (text, expected) in [
            (nested("message A {", "", "}", 1_000), "32 levels"),
            (format!("option a = {}", "{ # }\n a ".repeat(1_000)), "32 levels"),
            ("message A { /* /* */ } */".repeat(1_000), "within a comment"),
            (format!("option (a){} = 1;", ".a".repeat(1_000)), "32 levels"),
            (format!("message A {{ reserved 1{}; }}", ",1".repeat(30_000)), "25000 declarations"),
            (format!("extend {} {{}}", "a".repeat(10_000)), "512 bytes"),
            (nested(&format!("message {} {{", "a".repeat(200)), "", "}", 3), "512 bytes"),
            ("message A { reserved 1 to 9, 2; }".to_owned(), "overlap"),
            (descriptor(wrapped(3, Vec::new(), 1_000)), "32 levels"),
            (format!("option (a){} = 1;", ".a".repeat(30)).repeat(1_000), "25000 declarations"),
            (descriptor(wrapped(7, wrapped(1_000, [10, 0].repeat(110_000), 1), 1)), "25000 declarations"),
            (descriptor([26, 0].repeat(30_000)), "25000 declarations"),
            (descriptor(wrapped(7, wrapped(999, Vec::new(), 1), 1)), "uninterpreted"),
        ] {
            assert_error(Schema::parse(Format::Protobuf, &text, &[]), expected);
        }
        let deepest = proto(3, &nested("message A {", "", "}", PROTO_DEPTH_MAX));
        let importing = |text: &dyn Fn(usize) -> String| {
            let files: Vec<_> = (0..REFERENCES_MAX).map(|n| (n.to_string(), text(n))).collect();
            let references: Vec<_> = files.iter().map(|(name, text)| Reference { name, text }).collect();
            Schema::parse(Format::Protobuf, "import '99';", &references)
        };
        for last in [deepest.canonical(), deepest.serialized().unwrap()] {
            importing(&|n| if n == 0 { last.clone() } else { format!("import '{}';", n - 1) }).unwrap();
        }
        assert_error(
            importing(&|n| (0..n).map(|n| format!("import public '{n}';")).collect()),
            "public imports",
        );
    });
}

#[test]
fn deep_or_expanding_protobuf_payloads_are_rejected() {
    on_small_stack(|| {
        let schema = proto(3, "message A { A a = 1; }");
        let deepest = wrapped(1, Vec::new(), DEPTH_MAX - 1);
        assert_eq!(encode(&schema, &decode(&schema, &deepest).unwrap()).unwrap(), deepest);
        for bytes in [wrapped(1, Vec::new(), 1_000), vec![19; 100_000]] {
            assert_error(schema.validate(Payload::bare(&bytes)), "128 levels");
        }
        let fields: String = (2..200).map(|n| format!("int32 f{n} = {n};")).collect();
        let wide = proto(3, &format!("message A {{ repeated A a = 1; {fields} }}"));
        assert_error(decode(&wide, &[10, 0].repeat(1_000)), "expands");
    });
}
