//! Comments and syntax errors in schema files.

use super::*;
use crate::json::{blank_comments, without_comments};

const COMMENTED: &str = "/*\r\n * © \"Example\" // 2026\r\n */\r\n{'type': 'record', // the kind\r\n\
    'name': /**/ 'R', 'doc': 'http://a/*b*/ \\' // \\\\', 'fields': []} // end";

#[test]
fn comments_do_not_change_an_avro_schema() {
    let plain = json(r"{'type':'record','name':'R','doc':'http://a/*b*/ \' // \\','fields':[]}");
    assert_eq!(avro(COMMENTED).canonical(), plain);
    assert_eq!(without_comments(&json(COMMENTED)), Some(plain.clone()));
    assert_eq!(without_comments(&plain), None);

    let reference = Reference { name: "R", text: &json(COMMENTED) };
    Schema::parse(Format::Avro, "\u{feff}// a list\r[\"R\"]", &[reference]).unwrap();
}

#[test]
fn a_syntax_error_names_its_line_and_column() {
    for (format, text, expected) in [
        (Format::Avro, "/* a\r\nb */ {\r\n/* é */ 'type' 'int'}", "expected `:` at line 3, column 16"),
        (Format::Avro, "{\r'type': 'int',\r}", "at line 3, column 1"),
        (Format::Avro, "'int'\n/*/", "line 2, column 1, where a comment begins that is not closed"),
        (Format::Avro, "// nothing else\n", "expected a value at line 2, column 1"),
        (Format::Json, "{\n  // a comment\n}", "line 2, column 3; this format does not allow comments"),
    ] {
        assert_error(Schema::parse(format, &json(text), &[]), expected);
    }
}

#[test]
fn blanking_any_text_keeps_its_lines_and_columns() {
    let check = |text: String| {
        let blanked = blank_comments(&text);
        prop_assert_eq!(blanked.chars().count(), text.chars().count());
        for (old, new) in text.chars().zip(blanked.chars()) {
            prop_assert!(old == new || (new == ' ' && !matches!(old, '\r' | '\n')));
        }
        prop_assert_eq!(&blank_comments(&blanked), &blanked);

        if let Err(error) = Schema::parse(Format::Avro, &text, &[]) {
            prop_assert!(!error.to_string().contains("at byte"), "{}", error);
        }
        Ok(())
    };
    runner(2_000).run(&r#"[/*"\\é\r\n a{]{0,16}"#, check).unwrap();
}
