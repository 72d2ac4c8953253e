//! A date format is validated before the first row or record.

use caudal_harness::{Cli, Fixture};

#[test]
fn a_wrong_format_is_rejected_even_without_a_row() {
    for (format, says) in [
        ("%Y-%m-%d %H:%M %Q", "%Q is not supported"),
        ("%F %T %Z", "%Z is not supported"),
        ("%d.%m.%é", "%é is not supported"),
        ("%F %", "ends within a directive"),
        ("dd.MM.yyyy", "writes it as %d.%m.%Y"),
        ("YYYY-MM-DD HH24:MI:SS", "writes it as %Y-%m-%d %H:%M:%S"),
        ("yyyy-MM-dd'T'HH:mm:ss.SSSXXX", "writes it as %Y-%m-%dT%H:%M:%S.%f%z"),
        ("M/d/yy h:mm a", "writes it as %m/%d/%y %I:%M %p"),
        ("epoch-ms", "epoch-millis"),
        ("%F %H:%m", "reads %m twice"),
        ("%Y-%M-%d", "incomplete"),
        ("%F %M:%S", "incomplete"),
    ] {
        let column = format!("at=date:{format}");
        let error = Cli::offline().input("id,at\n").fails(("produce t --input csv --column", [column]), 2);
        assert!(error.contains(says) && !error.contains("--null"), "{format}: {error}");
    }

    let error = Cli::offline().fails("consume t -f %d{strftime[dd.MM.yyyy]}", 2);
    assert!(error.contains("as in %d.%m.%Y"), "{error}");
}

#[test]
fn an_offset_is_read_in_all_its_spellings() {
    let broker = Fixture::new().topic("t -p 1").broker();
    let produce = |format: &str, offsets: &[&str]| {
        let rows: Vec<String> =
            offsets.iter().map(|offset| format!("a,2026-07-01 08:00{offset}\n")).collect();
        let column = format!("at=date:%F %R{format}");
        broker.input(format!("id,at\n{}", rows.concat())).run(("produce t --input csv --column", [column]))
    };

    for format in ["%z", "%:z"] {
        let ran = produce(format, &["+0200", "+02:00", "+02", "-05:30", "Z"]);
        assert_eq!(ran.code, 0, "{ran:?}");

        let without = produce(format, &["+0200", ""]);
        assert!(without.code == 1 && without.stderr.contains("line 3"), "{without:?}");
    }
    let records = ["+02:00", "+02:00", "+02:00", "-05:30", "+00:00"]
        .map(|offset| format!("{{\"id\":\"a\",\"at\":\"2026-07-01T08:00:00{offset}\"}}\n"));
    assert_eq!(broker.ok("consume t -e"), records.concat().repeat(2));
}
