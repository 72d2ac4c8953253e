//! Avro's schemas and records.

use super::*;

const DECIMAL: &str = "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}";
const MILLIS: &str = "{'type':'long','logicalType':'timestamp-millis'}";
const SIZE: &str = "{'type':'enum','name':'Size','symbols':['S','M']}";

/// Types, values and their encodings.
const VALUES: &[(&str, &str, &[u8])] = &[
    ("'boolean'", "true", &[1]),
    ("'int'", "-65", &[0x81, 1]),
    ("'long'", "-9223372036854775808", b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"),
    ("'float'", "1.1", &1.1_f32.to_le_bytes()),
    ("'double'", "'-Infinity'", &f64::NEG_INFINITY.to_le_bytes()),
    ("'string'", r"'é\n'", b"\x06\xc3\xa9\n"),
    ("'bytes'", r"'aÿ\u009b'", b"\x06a\xff\x9b"),
    (SIZE, "'M'", &[2]),
    (DECIMAL, "-19.99", &[4, 0xf8, 0x31]),
    (DECIMAL, "0.00", &[2, 0]),
    (DECIMAL, "[127, 255]", &[4, 127, 255]),
    ("{'type':'fixed','name':'D','size':3,'logicalType':'decimal','precision':5}", "-2", &[0xff, 0xff, 0xfe]),
    (
        "{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}",
        "'01010101-0101-0101-0101-010101010101'",
        &[1; 16],
    ),
    (MILLIS, "'1969-12-31T23:59:59.999Z'", &[1]),
    ("{'type':'int','logicalType':'date'}", "'9999-12-31'", &[0xc0, 0x82, 0xe6, 2]),
    ("{'type':'int','logicalType':'time-millis'}", "'00:00:00.001'", &[2]),
    ("{'type':'int','logicalType':'time-millis'}", "-1", &[1]),
    (
        "{'type':'long','connect.name':'io.debezium.time.MicroTimestamp'}",
        "'1970-01-01T00:00:00.000001'",
        &[2],
    ),
    ("{'type':'array','items':['null','int']}", "[null,1]", &[4, 0, 2, 2, 0]),
    (
        "{'type':'map','values':['int','long','null']}",
        "{'a':{'long':1},'b':null}",
        b"\x04\x02a\x02\x02\x02b\x04\0",
    ),
    ("['null',{'type':'map','values':'int'}]", "{'map':1}", b"\x02\x02\x06map\x02\0"),
];

fn with_field(kind: &str) -> Schema {
    avro(&record("A", &[("a", kind)]))
}

#[test]
fn every_type_is_decoded_and_encoded() {
    for (kind, value, bytes) in VALUES {
        let (schema, document) = (with_field(kind), format!("{{'a':{value}}}"));
        assert_eq!(decode(&schema, bytes).unwrap(), json(&document));
        assert_eq!(encode(&schema, &document).unwrap(), *bytes, "{document}");
    }
    assert_eq!(encode(&avro("'bytes'"), "'ab'").unwrap(), b"ab");
}

#[test]
fn damaged_input_is_rejected_or_round_trips() {
    let names: Vec<_> = (0..VALUES.len()).map(|at| format!("f{at}")).collect();
    let fields: Vec<_> = names.iter().zip(VALUES).map(|(name, value)| (name.as_str(), value.0)).collect();
    let schema = json(&record("shop.All", &fields));
    check_damaged_payloads(
        &avro(&schema),
        &VALUES.iter().flat_map(|value| value.2).copied().collect::<Vec<_>>(),
    );
    check_damaged_schemas(Format::Avro, schema.as_bytes(), lossy, 300);
}

#[test]
fn decimals_are_exact() {
    let schema = avro("{'type':'fixed','name':'D','size':16,'logicalType':'decimal','precision':39}");
    let check = |(number, shift): (i128, u32)| {
        let number = number >> shift;
        prop_assert_eq!(decode(&schema, &number.to_be_bytes())?, number.to_string());
        prop_assert_eq!(encode(&schema, &format!("{number}.0"))?, number.to_be_bytes());
        Ok(())
    };
    runner(500).run(&(any::<i128>(), 0..128_u32), check).unwrap();
}

#[test]
fn json_is_accepted_as_people_write_it() {
    let cases: [(_, _, &[u8]); 7] = [
        ("['null','int']", "\u{feff}{'a':{'int':1}}\r\n", &[2, 2]),
        ("['string','int']", "{'a':1e1}", &[2, 20]),
        ("['int','null']", "{}", &[2]),
        (&format!("{DECIMAL},'default':'1'"), "{}", b"\x021"),
        (DECIMAL, "{'a':'1.2'}", &[2, 120]),
        (MILLIS, "{'a':'1970-01-01 01:00:00+01:00'}", &[0]),
        (&format!("[{},{}]", record("x.B", &[]), record("x.C", &[])), "{'a':{'C':{}}}", &[2]),
    ];
    for (kind, document, bytes) in cases {
        assert_eq!(encode(&with_field(kind), document).unwrap(), bytes, "{document}");
    }
    let row = avro(&record("A", &[("a", "'string'"), ("b", "['string','int']"), ("c", "'int','default':2")]));
    let document = json("{'a':1.50,'b':1,'c':null}");
    assert_eq!(row.encode_coercing(document.as_bytes(), None).unwrap().bytes, b"\x081.50\x02\x02\x04");
    assert_error(row.validate_json(document.as_bytes()), "field `a`: expected a string, found 1.50");
}

#[test]
fn errors_name_the_field() {
    let lines = format!("['null',{{'type':'array','items':{}}}]", record("Line", &[("n", "'int'")]));
    for (kind, value, expected) in [
        (&*lines, "[{'n':1},{'n':2147483648}]", "field `a[1].n`: expected an integer from"),
        (&lines, "[{}]", "field `a[0].n`: the field is required"),
        (&lines, "[{'n':1,'m':1}]", "field `a[0].m`: Line has no such field"),
        (&lines, "[{'n':1,'n':1}]", "occurs twice"),
        ("['int','string']", "true", "expected int or string, found true"),
        (SIZE, "'L'", "expected S or M"),
        (DECIMAL, "1.234", "precision 4 and scale 2"),
        (DECIMAL, "100", "precision 4 and scale 2"),
        (MILLIS, "'2025-01-01T00:00:00.0001Z'", "within the precision"),
        (MILLIS, "'2025-01-01T00:00:00'", "a timestamp such as"),
        ("'float'", "1e39", "32-bit float"),
    ] {
        assert_error(encode(&with_field(kind), &format!("{{'a':{value}}}")), expected);
    }
    let validate = |bytes: &[u8]| with_field(&lines).validate(Payload::bare(bytes));
    assert_error(
        validate(b"\x02\x04\0\x80\x80\x80\x80\x10\0"),
        "field `a[1].n`: an int of more than 32 bits",
    );
    assert_error(validate(&[2, 1, 4, 0, 0]), "a block of the wrong size");
    assert_error(validate(&[2, 1, 2, 0, 0, 0]), "extra bytes at byte 5");
}

#[test]
fn the_canonical_form_ignores_only_the_notation() {
    let written = "{ 'z': {'b':1,'a':2}, 'name': 'x.A', 'type': 'record',
        'fields': [{'default': null, 'doc': 'd', 'type': [{'type':'null'}, 'x.A'], 'name': 'a'}] }";
    let canonical = "{'type':'record','name':'A','namespace':'x',\
        'fields':[{'name':'a','type':['null','A'],'doc':'d','default':null}],'z':{'b':1,'a':2}}";
    assert_eq!(avro(written).canonical(), json(canonical));
    assert_eq!(avro(written).normalized(), json(&canonical.replace("'b':1,'a':2", "'a':2,'b':1")));
    assert_eq!(avro(written).record_name(Payload::bare(&[])), Some("x.A"));
}

#[test]
fn a_type_can_come_from_a_reference() {
    let text = json(&record("A", &[("a", "'Size'")]));
    assert_error(Schema::parse(Format::Avro, &text, &[]), "field `a`: undefined type \"Size\"");
    let schema =
        Schema::parse(Format::Avro, &text, &[Reference { name: "Size", text: &json(SIZE) }]).unwrap();
    assert_eq!((decode(&schema, &[0]).unwrap(), schema.canonical()), (json("{'a':'S'}"), text));
}

#[test]
fn faults_that_do_not_prevent_reading_are_tolerated_only_in_registered_schemas() {
    for (text, expected) in [
        (record("A", &[("a-b", "'int'")]), "a name of letters"),
        (record("A", &[("a", "'int'"), ("a", "'int'")]), "occurs twice"),
        (record("A", &[("a", "['int','int']")]), "occurs twice"),
        (record("A", &[("a", SIZE), ("b", SIZE)]), "already defined"),
        (SIZE.replace('}', ",'default':'L'}"), "as its default"),
    ] {
        assert_error(Schema::parse(Format::Avro, &json(&text), &[]), expected);
        crate::avro::Avro::parse_registered(&json(&text), &[]).unwrap();
    }
}

#[test]
fn a_union_prefers_a_branch_that_does_not_round() {
    for (union, number, branch) in [
        ("['null','float','long']", "16777216", 1_u8),
        ("['null','float','long']", "16777217", 2),
        ("['null','float','long']", "0.123456789012", 1),
        ("['double','long']", "9007199254740993", 1),
        ("['float','double']", "0.1", 0),
        ("['float','double']", "0.123456789012", 1),
    ] {
        assert_eq!(encode(&avro(union), number).unwrap()[0], 2 * branch, "{number} as {union}");
    }
}
