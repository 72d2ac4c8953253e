//! CSV as people save it.

use std::sync::atomic::AtomicU64;

use super::{Output, csv, file, json, options};
use crate::limits::{CHUNK_BYTES, COLUMNS_MAX, RECORD_BYTES_MAX};
use crate::{Error, open_csv};

#[test]
fn every_skipped_row_is_counted() {
    for (text, flags, skipped) in [
        ("sep=;\na;b\nx;1\n\n;\n", "", 0),
        ("Orders\na,b\n-,-\nx,1\na,b\n# page 2\ny,4\nTotal,5\n", "", 5),
        ("a,b,c\nx,1,2\ny,4,5\nz,2,4\nTotales,7,11\nSource: the till\n", "", 2),
        ("Orders\r\n\r\na,b\r\n\"x\r\ny\",1\r\n,\r\nz,2\r\n", "--header-line 3 --skip-lines 4-6", 2),
        ("x,1\ny,4\nTotal,5\n", "--names a,b", 1),
        ("2026-03-01,1.5\n2026-03-02,2.5\n", "", 0),
    ] {
        assert_eq!(csv(text, flags).expect(text).skipped_rows, skipped, "{text}");
    }
}

#[test]
fn layouts_need_no_flags_and_skipped_lines_are_named() {
    for (input, warning) in [
        ("name,sum\nA,1.5\nB,2", ""),
        ("name;sum\r\n\r\nA;1,5\r\n;\r\n  \r\nB;2\r\n\x1a", ""),
        ("name|sum|\nA|1.5|\nB|2|\n", ""),
        ("name,sum\nA,1.5,\nB,2,\n", ""),
        ("name , sum\n \"A\" , \"1,5\"\nB , 2\n", ""),
        ("sep=:\nname:sum\nA:1.5\nB:2\n", ""),
        ("Orders\nname\tsum\nA\t1,5\nB\t2\n", "line 1 above the header"),
        ("Orders;\nMarch;\n;\nname;sum\nA;1,5\nB;2\n", "line 2 above the header"),
        ("Shop:,Main\nFrom:,2026-03-01\n\nname,sum\nA,1.5\nB,2\n", "line 2 above the header"),
        ("\u{feff}\"name\",sum\nA,1.5\n\u{feff}\"name\",sum\nB,2\n", "line 3: the header is repeated"),
        ("name,sum\nA,1.5\nB,2\nTotal:,3.50\n", "line 4: a total"),
        ("name,sum\nA,$1.5\nB,$2\n", "currency $"),
        ("name,sum\n----,---\nA,1.5\nB,2\n", "line 2: nothing but dashes"),
    ] {
        let output = csv(input, "").expect(input);
        assert_eq!(output.text(), "{'name':'A','sum':1.5}{'name':'B','sum':2.0}", "{input}");
        assert!(output.warnings.contains(warning), "{input}: {}", output.warnings);
        assert_eq!(output.warnings.is_empty(), warning.is_empty(), "{input}");
    }
}

#[test]
fn uneven_rows_and_unusual_first_rows_are_accepted_if_they_have_one_reading() {
    for (input, expected, warning) in [
        ("a,b,c\n1,x,y\n2,z\n", "{'a':1,'b':'x','c':'y'}{'a':2,'b':'z','c':null}", "missing in line 3"),
        ("a,b\nx\ny,1", "{'a':'x','b':null}{'a':'y','b':1}", "missing in line 2"),
        ("a,b,c\n1,x\n2,z", "{'a':1,'b':'x','c':null}{'a':2,'b':'z','c':null}", "missing in lines 2, 3"),
        ("a,b\n1,x\n2,y,,\n3,z,", "{'a':1,'b':'x'}{'a':2,'b':'y'}{'a':3,'b':'z'}", "line 3 has more fields"),
        ("a,b\n# checked\n1,x", "{'a':1,'b':'x'}", "line 2: a comment"),
        ("a,2026-03-01\nx,5", "{'a':'x','2026-03-01':5}", ""),
        ("a,b,7\n1,2,3", "{'a':1,'b':2,'7':3}", ""),
        ("a,b\nx,\"£6,755\"", "{'a':'x','b':6755}", "decimal point"),
        ("a,b\n1.5,\"-1,2\"", "{'a':1.5,'b':-1.2}", ""),
        (
            "9.5,2\n8,3",
            "{'column_1':9.5,'column_2':2}{'column_1':8.0,'column_2':3}",
            "line 1 is read as data",
        ),
        (
            "a;b;c;d;e;f;g;h,i\n;;;;;;;1,5",
            "{'a':null,'b':null,'c':null,'d':null,'e':null,'f':null,'g':null,'h,i':1.5}",
            "",
        ),
        ("2026-03-01,4", "{'column_1':'2026-03-01','column_2':4}", "line 1 is read as data"),
    ] {
        let output = csv(input, "").expect(input);
        assert_eq!(output.text(), expected);
        assert!(output.warnings.contains(warning), "{input}: {}", output.warnings);
    }
}

#[test]
fn a_column_has_one_type() {
    for (fields, expected) in [
        ("90210|02134", "'90210'|'02134'"),
        ("1|9007199254740993", "'1'|'9007199254740993'"),
        ("+14155550100|14155550101", "'+14155550100'|'14155550101'"),
        ("612 345 678", "'612 345 678'"),
        ("192.168.100.200", "'192.168.100.200'"),
        ("12E3|7", "'12E3'|'7'"),
        ("CAD-100|CAD-101", "'CAD-100'|'CAD-101'"),
        ("=\"02134\"|=\"\"", "'02134'|null"),
        ("+5|-0|1 234 567|N/A|", "5|0|1234567|null|null"),
        ("12345678901234567890.10|.5|1.5E-3", "12345678901234567890.10|0.5|1.5E-3"),
        ("1,234|1,23,456.50|1'000", "1234.0|123456.50|1000.0"),
        ("1.234|1\u{a0}234,5 €|19,-", "1234.0|1234.5|19.0"),
        ("1.234|0.125", "1.234|0.125"),
        ("($1.50)|-$2|$-3|4-|−5|$ -|'-6", "-1.50|-2.0|-3.0|-4.0|-5.0|null|-6.0"),
        ("TRUE|false|NULL", "true|false|null"),
        ("-||N/A|--", "null|null|null|null"),
        ("NA|NA", "'NA'|'NA'"),
        ("-|x", "'-'|'x'"),
        ("NA|true|DE", "'NA'|'true'|'DE'"),
        ("01.02.2026|2026-02-01|19%", "'01.02.2026'|'2026-02-01'|'19%'"),
    ] {
        let rows: String = fields.split('|').map(|field| format!("x\t{field}\n")).collect();
        let expected: String = expected.split('|').map(|value| format!("{{'a':'x','b':{value}}}")).collect();
        assert_eq!(csv(format!("a\tb\n{rows}"), "").expect(fields).text(), expected);
    }
}

#[test]
fn names_and_other_columns_are_taken_into_account() {
    for (input, expected) in [
        (
            "Billing Zip,phoneNumber,Price per SKU\n9,8,7",
            "{'Billing Zip':'9','phoneNumber':'8','Price per SKU':7}",
        ),
        ("a;b\n1.234;2,5", "{'a':1234,'b':2.5}"),
        ("a,b\n1.234,2.5", "{'a':1.234,'b':2.5}"),
        ("a;b\n1.234;0.5", "{'a':1.234,'b':0.5}"),
        ("a,b\n\"1,234\",\"-2,5\"", "{'a':1.234,'b':-2.5}"),
        ("a,a,a_2,,\"x\ny\"\n1,2,3,4,5", "{'a':1,'a_3':2,'a_2':3,'column_4':4,'x y':5}"),
        (",a\n0,x", "{'column_1':0,'a':'x'}"),
        ("item,2025,2026\nx,1,2", "{'item':'x','2025':1,'2026':2}"),
        ("note\na\nb;c\nd", "{'note':'a'}{'note':'b;c'}{'note':'d'}"),
        (
            "a,b\nTotal Wine,5\n5\" nail,5\nx,10",
            "{'a':'Total Wine','b':5}{'a':'5\\' nail','b':5}{'a':'x','b':10}",
        ),
        ("a,b\n1,x\n2,y\n3,", "{'a':1,'b':'x'}{'a':2,'b':'y'}{'a':3,'b':null}"),
        ("a,b\n", ""),
    ] {
        assert_eq!(csv(input, "").expect(input).text(), expected);
    }
}

#[test]
fn assumptions_are_named() {
    for (input, warning) in [
        ("a;b\n1.234;2,5", "decimal comma of other columns"),
        ("a,b\nx,1\ny,N/A", "\"N/A\" on line 3 are null"),
        ("a,b\nx,-", "\"-\" on line 2 are null"),
        ("a,b\nx,NA", "text because of \"NA\" on line 2; pass --null"),
        ("a,b\nx,1\ny,two", "text because of \"two\" on line 3"),
        ("a,b\nx,RM12.50", "text because of \"RM12.50\""),
        ("a,Order Date\nx,46082", "serial dates"),
        ("a,Id\nx,1.23457E+15", "may have rounded \"1.23457E+15\" on line 2"),
        ("a,a\nx,y", "becomes \"a_2\""),
        ("a:b\nx:y", "only one column"),
    ] {
        let warnings = csv(input, "").expect(input).warnings;
        assert!(warnings.contains(warning), "{input}: {warnings}");
    }
}

#[test]
fn an_ambiguity_names_its_line_and_the_flag_that_settles_it() {
    for (input, line, flag, ending) in [
        ("a;b\nx;7\ny;1.234", 3, "--decimal comma", "1234}"),
        ("a;b\nx;7\ny;1,234", 3, "--decimal comma", "1.234}"),
        ("a,b\n\"8,10\",\"1,200\"", 2, "--decimal point", "{'a':'8,10','b':1200}"),
        ("a,b\n\"8,10\",1.250", 2, "--decimal point", "{'a':'8,10','b':1.250}"),
        ("a;b\n8,10;1,200", 2, "--decimal comma", "{'a':8.10,'b':1.200}"),
        ("a;b\n8.5;1.200", 2, "--decimal comma", "{'a':8.5,'b':1200}"),
        ("a;b\nx;1.5\ny;1,5", 3, "--column b=text", "'1,5'}"),
        ("a,b\n1.5,\"1,2\"", 2, "--column b=text", "'1,2'}"),
        ("a,b\nx,$1\ny,€2", 3, "--column b=number", "2}"),
        ("a,b\nx,1.5\ny,002.5", 3, "--column b=number", ":2.5}"),
        ("a,b\nx,1.5\ny,#DIV/0!", 3, "--null #DIV/0!", "null}"),
        ("a,b\n,kg\nx,1.5", 2, "--skip-lines 2", "1.5}"),
        ("a;b, EUR\nx;1,5", 1, "--delimiter ;", "1.5}"),
        ("x,1\ny,2", 1, "--names a,b", "1}{'a':'y','b':2}"),
        ("a,1\nx,2", 1, "--header-line 1", "'1':2}"),
        ("a,\nx,y\nz,w", 2, "--header-line 1", "'w'}"),
        ("Order,,Buyer\na,b,c\n1,2,3", 1, "--header-line 2", "'c':3}"),
        ("a,b\nx,1\nSubtotal,7\ny,2\nTotal,3", 3, "--totals skip", "1}{'a':'y','b':2}"),
        ("a,b\nx,1\ny,2\n,3", 4, "--totals skip", "2}"),
        ("a,b\nx,1\ny,2\nTotal,9", 4, "--totals keep", "9}"),
        ("a,b,c\n1,2,3\nEnd of report,,", 3, "--totals skip", "3}"),
        ("a,b\r\n\r\n\"x\r\ny\",1\r\nz", 5, "--ragged", "null}"),
        ("a,b,c\n1,x,y\n2,z", 3, "--ragged", "'z','c':null}"),
        ("a,b,c\nx,y,1\nz,2\n", 3, "--skip-lines 3", "'c':1}"),
        ("a,b\nx,first\nsecond\ny,z\n", 3, "--skip-lines 3", "'z'}"),
        ("a,b,c,d\n1,2\n", 2, "--ragged", "null}"),
        ("x,y,z,0.5\nu,v,w,1.5", 1, "--header-line 1", "'0.5':1.5}"),
        ("0,1,2\n7,5,6", 1, "--header-line 1", "'2':6}"),
        ("Dose,0.5,1.0\nx,2.5,1.5", 1, "--header-line 1", "'1.0':1.5}"),
        ("Report,2026-03-01\na,b\nx,1", 1, "--header-line 2", "'b':1}"),
        ("a,b,c\n1,x,\n2,y, z,\n", 3, "--skip-lines 3-", "'x','c':null}"),
        ("a,b\n1,x\n2,y,z\n3,w", 3, "--skip-lines 3", "'x'}{'a':3,'b':'w'}"),
        ("a,b\n1,\"x\n2,y\n", 2, "--quotes none", "'y'}"),
        ("a,b\n1,\"x\n2,\"y\"\n", 2, "--quotes none", "'\\'y\\''}"),
        ("a,b\n1,\"x\\\"y\"", 2, "--quotes backslash", "'x\\'y'}"),
    ] {
        let error = csv(input, "").expect_err(input);
        let name = flag.split(' ').next().unwrap();
        assert!(
            error.starts_with(&format!("input line {line}: ")) && error.contains(name),
            "{input}: {error}"
        );
        let text = csv(input, flag).expect(input).text();
        assert!(text.ends_with(ending), "{input}: {text}");
    }
}

#[test]
fn the_last_row_can_determine_a_type_or_be_in_another_encoding() {
    let rows = format!("90210,{}\n", "x".repeat(100)).repeat(2_000);
    let input = [b"code,name\n", rows.as_bytes(), b"02134,Jos\xe9"].concat();
    let output = csv(&input, "--encoding windows-1252").unwrap();
    let values = output.values();
    assert!(values[0]["code"] == "90210" && values[2_000]["name"] == "José");
    assert!(output.warnings.contains("\"02134\" on line 2002"));

    let error = csv(&input, "").unwrap_err();
    assert!(error.starts_with("input line 2002: the text is not valid UTF-8"), "{error}");
    assert!(error.ends_with("--encoding windows-1252"), "{error}");
}

#[test]
fn a_character_can_span_two_reads() {
    for padding in CHUNK_BYTES - 6..CHUNK_BYTES - 1 {
        assert!(csv(format!("a\n{}😀", "x".repeat(padding)), "").unwrap().text().ends_with("x😀'}"));
    }
}

#[test]
fn utf_16_without_a_byte_order_mark_needs_the_flag() {
    let units = [("utf-16le", u16::to_le_bytes as fn(u16) -> [u8; 2]), ("utf-16be", u16::to_be_bytes)];
    for (label, unit) in units {
        let encode = |text: &str| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        let (table, document) = (encode("a,b\nx,y\n"), encode(r#"{"a":"x","b":"y"}"#));
        for flags in ["", "--delimiter , --names a,b", "--header-line 1", "--encoding windows-1252"] {
            let error = csv(&table, flags).unwrap_err();
            assert!(error.starts_with("input line 1:") && error.contains(label), "{flags}: {error}");
        }
        assert!(json(&document, "").unwrap_err().contains(label));

        let flag = format!("--encoding {label}");
        assert_eq!(csv(&table, &flag).unwrap().text(), "{'a':'x','b':'y'}");
        assert_eq!(json(&document, &flag).unwrap().text(), "{'a':'x','b':'y'}");
    }
}

#[test]
fn a_code_page_needs_the_flag() {
    for (label, word) in [("windows-1251", "Москва"), ("macintosh", "Müller"), ("windows-1252", "Müller")]
    {
        let input =
            [b"a\n", &*encoding_rs::Encoding::for_label(label.as_bytes()).unwrap().encode(word).0].concat();
        let error = csv(&input, "").unwrap_err();
        assert!(error.starts_with("input line 2:") && error.ends_with("--encoding windows-1252"), "{error}");
        assert_eq!(csv(&input, &format!("--encoding {label}")).unwrap().values()[0]["a"], word);
    }
}

#[test]
fn dates_are_converted_only_with_a_format() {
    for (field, format, expected) in [
        ("1/2/2026", "%m/%d/%Y", "2026-01-02"),
        ("01.02.26 13:05", "%d.%m.%y %H:%M", "2026-02-01T13:05:00"),
        ("2026-03-01 12:00:00 -0500", "%F %T %z", "2026-03-01T12:00:00-05:00"),
    ] {
        assert_eq!(
            csv(format!("a\n{field}"), &format!("--column a=date:{format}")).unwrap().values()[0]["a"],
            expected
        );
    }
    assert!(csv("a\n1/2/2026", "").unwrap().warnings.contains("--column 'a=date:FORMAT'"));
    for input in ["a\n30.02.2026", "a\n01.02.26"] {
        assert!(csv(input, "--column a=date:%d.%m.%Y").unwrap_err().contains("is not a date"));
    }
}

#[test]
fn a_repeated_key_causes_one_warning_wherever_it_is() {
    let documents = json("{\"id\":1}\n{\"id\":2}\n{\"id\":1}", "--key-column id").unwrap();
    assert!(documents.warnings.starts_with("line 3 repeats the key of line 1;"), "{documents:?}");
    let input = "order,item\nA,pen\nB,ink\nC,pad\nB,cap\nA,nib";
    let output = csv(input, "--key-column order").unwrap();
    assert!(output.warnings.starts_with("line 5 repeats the key of line 3;"), "{output:?}");
    assert_eq!((output.warnings.lines().count(), output.records.len()), (1, 5));
    assert_eq!(csv(input, "--key-column item").unwrap().warnings, "");
}

#[test]
fn a_key_is_the_text_of_its_field() {
    let output =
        csv("ID,b,c\n007,1,2\n=\"8\",1,2", "--key-column id --column c=number --column *=text").unwrap();
    assert_eq!(output.keys(), ["007", "8"]);
    assert!(output.text().starts_with("{'ID':'007','b':'1','c':2}"));
}

#[test]
fn every_record_needs_an_id_that_the_broker_accepts() {
    let ids = |output: Output| output.records.into_iter().map(|it| it.id.unwrap()).collect::<Vec<_>>();
    assert_eq!(ids(csv("ID,b\n007,1\n=\"8\",1", "--id-field id --skip-column id").unwrap()), ["007", "8"]);
    assert_eq!(ids(json(r#"[{"id":"a"},{"id":7}]"#, "--id-field id").unwrap()), ["a", "7"]);

    for id in [String::new(), "x".repeat(256)] {
        let of_csv = csv(format!("id,b\na,1\n{id},2\nc,7"), "--id-field id").unwrap_err();
        let of_json = json(format!("{{\"id\":1}}\n\n{{\"id\":\"{id}\"}}"), "--id-field id").unwrap_err();
        for error in [of_csv, of_json] {
            assert!(error.starts_with("input line 3: ") && error.contains("--id-field"), "{error}");
        }
    }
}

#[test]
fn unusable_input_is_rejected_with_its_cause() {
    for (input, flags, cause) in [
        (&b""[..], "", "is empty"),
        (b"PK\x03\x04\x14\0", "", ".xlsx"),
        (b"\x1f\x8b\x08\0", "", "gzip -dc"),
        (b"[\n {\"a\": 1}]", "", "--input json"),
        (b"<!DOCTYPE html>", "", "HTML"),
        (b"\xff\xfea\0\n\0b", "", "line 2: the text is not valid UTF-16LE: it ends in the middle"),
        (b"\xef\xbb\xbfa\nJos\xc3", "", "line 2: the text is not valid UTF-8: it ends in the middle"),
        (b"\xff\xfea\0\n\0\0\xdcb\0", "", "line 2: the text is not valid UTF-16LE: correct it"),
        (b"a,b\nx,y\nb,a\ny,x", "", "line 3: the header is repeated"),
        (b"a,b\n,1", "--key-column a", "line 2: the key column"),
        (b"a,b\nx,1", "--key-column c", "the columns are [\"a\", \"b\"]"),
        (b"a,b\nx,1", "--column a=number", "is not a number"),
        (b"a,b\nx,1", "--header-line 3", "no row begins"),
        (b"a\n1.234\n1.5", "--decimal comma", "different decimal mark"),
        ("a,".repeat(COLUMNS_MAX).as_bytes(), "", "more than 16384 fields"),
        (format!("\"{}", "x".repeat(RECORD_BYTES_MAX)).as_bytes(), "--delimiter ,", "16 MiB"),
    ] {
        let error = csv(input, flags).expect_err(cause);
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_file_that_is_truncated_after_the_check_is_an_error() {
    let input = file("a\n1\n2345\n");
    let (_, mut reader) = open_csv(input.try_clone().unwrap(), &options(""), &AtomicU64::new(0)).unwrap();
    input.set_len(6).unwrap();
    let mut records = Vec::new();
    assert!(matches!(reader.read(&mut records), Err(Error::Changed)));
    assert_eq!(records.len(), 1);
}

#[test]
fn a_row_of_data_is_not_taken_for_a_note_or_a_header_and_does_not_shift() {
    for (text, line) in [
        ("title,author,year\nDune,Herbert,1965\nEmma,Austen,1815\nThe Lord of the Rings,", "line 4"),
        ("id,quantity,price\n1,2,9.50\n2,3,4.25\n3,7.50\n", "line 4"),
        ("name,city,zip,note\nAnn,Paris,n/a\nBob,Rome,00100\n", "line 1"),
    ] {
        let error = csv(text, "").err().unwrap();
        assert!(error.contains(line), "{text}: {error}");
    }
}

#[test]
fn utf_16_in_the_other_byte_order_is_rejected() {
    let bytes: Vec<u8> = "a,b\r\n1,x\r\n".encode_utf16().flat_map(u16::to_be_bytes).collect();
    assert_eq!(csv(&bytes, "--encoding utf-16be").unwrap().values().len(), 1);

    let error = csv(&bytes, "--encoding utf-16le").err().unwrap();
    assert!(error.contains("the other byte order"), "{error}");
}
