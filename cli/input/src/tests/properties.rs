//! Seeded tests with generated input.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::Value;

use super::{csv, json};

fn encode(text: &str, encoding: usize) -> Vec<u8> {
    let marked = format!("\u{feff}{text}");
    match encoding {
        0 => text.into(),
        1 => marked.into(),
        2 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        3 => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => encoding_rs::WINDOWS_1252.encode(text).0.into(),
    }
}

fn amount(cents: i64, (thousands, mark): (&str, char)) -> String {
    let mut digits = (cents.abs() / 100).to_string();
    for end in (1..digits.len().saturating_sub(2)).rev().step_by(3) {
        digits.insert_str(end, thousands);
    }
    format!("{}{digits}{mark}{:02}", if cents < 0 { "-" } else { "" }, cents.abs() % 100)
}

fn documents() -> impl Strategy<Value = Value> {
    const TEXT: &str = r#"[a "\\\n\[\]{},é😀]{0,6}"#;
    let scalar =
        prop_oneof![Just(Value::Null), any::<i64>().prop_map(Value::from), TEXT.prop_map(Value::from)];
    scalar.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            vec((TEXT, inner), 0..3).prop_map(Value::from_iter)
        ]
    })
}

fn pieces(of: &'static str, most: usize) -> impl Strategy<Value = String> {
    vec(select(of.split('~').collect::<Vec<_>>()), 0..most).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_table_reads_the_same_however_it_is_saved(
        rows in vec((0..100_000, -999_999_999..999_999_999i64, "x[a ,;\t\"\n]{0,8}é"), 1..8),
        delimiter in select(&b",;\t|"[..]),
        marks in select(&[("", '.'), (",", '.'), ("", ','), (".", ','), ("\u{a0}", ',')][..]),
        line_end in select(&["\n", "\r\n", "\r", "\n\n"][..]),
        (title, quotes_all, encoding) in (select(&["", "Orders\n\n"][..]), any::<bool>(), 0..5usize),
    ) {
        let line = |fields: [&str; 3]| {
            let style = if quotes_all { csv::QuoteStyle::Always } else { csv::QuoteStyle::Necessary };
            let mut writer = csv::WriterBuilder::new().delimiter(delimiter).quote_style(style).from_writer(Vec::new());
            writer.write_record(fields).unwrap();
            String::from_utf8(writer.into_inner().unwrap()).unwrap().trim_end().to_owned() + line_end
        };
        let mut text = title.to_owned() + &line(["Zip", "Total", "Note"]);
        let mut expected = Vec::new();
        for (zip, cents, note) in rows {
            let number = text.replace("\r\n", "\n").matches(['\r', '\n']).count() as u64 + 1;
            text += &line([&format!("{zip:05}"), &amount(cents, marks), &note]);
            let (total, note) = (amount(cents, ("", '.')), Value::from(note));
            expected.push((number, format!(r#"{{"Zip":"{zip:05}","Total":{total},"Note":{note}}}"#)));
        }
        let flags = if encoding == 4 { "--encoding windows-1252" } else { "" };
        let records = csv(encode(&text, encoding), flags).unwrap().records;
        let found: Vec<_> = records.into_iter().map(|record| (record.line, String::from_utf8(record.value).unwrap())).collect();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn any_column_is_rejected_or_has_one_type(fields in vec(pieces("1~0~234~567~.~,~-~+~ ~€~e~(~)~'~NA~true", 5), 1..4)) {
        let rows: String = fields.iter().map(|field| format!("x\t{field}\n")).collect();
        if let Ok(output) = csv(format!("a\tb\n{rows}"), "--delimiter tab") {
            let values = output.values();
            let filled = values.iter().map(|row| &row["b"]).filter(|value| !value.is_null());
            let types: Vec<_> = filled.map(|value| (std::mem::discriminant(value), value.is_f64())).collect();
            prop_assert!(values.len() == fields.len() && types.windows(2).all(|pair| pair[0] == pair[1]));
        }
    }

    #[test]
    fn any_text_is_rejected_by_the_check_or_becomes_json(
        text in pieces("a~é~1~,~,~;~\"~\n~\n~\r~ ~\\~\u{feff}~Total~sep=~\0", 20),
        flags in select(&["", "--ragged --totals skip", "--quotes backslash --header-line 2", "--names a,b --ragged"][..]),
    ) {
        if let Ok(output) = csv(text, flags) {
            prop_assert!(output.values().iter().all(Value::is_object));
        }
    }

    #[test]
    fn an_array_is_split_and_its_prefixes_are_rejected(values in vec(documents(), 0..4), encoding in 0..4usize, cut: usize) {
        let bytes = encode(&serde_json::to_string_pretty(&values).unwrap(), encoding);
        prop_assert_eq!(json(&bytes, "").unwrap().values(), values);
        prop_assert!(json(&bytes[..cut % bytes.len()], "").is_err());
    }

    #[test]
    fn an_array_is_valid_if_serde_json_agrees(text in pieces("1~,~,~ ~\n~\"~\\~{}~[]~{\"a\":~}~[~null", 6)) {
        let text = format!("[{text}]");
        prop_assert_eq!(json(&text, "").ok().map(|output| output.values()), serde_json::from_str(&text).ok());
    }
}
