//! Reports with totals.

use std::collections::BTreeSet;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::{Output, csv};

fn lines(output: &Output) -> Vec<u64> {
    output.records.iter().map(|record| record.line).collect()
}

/// `|` stands for a line end.
pub(super) fn table(rows: &str) -> String {
    rows.replace('|', "\n") + "\n"
}

#[test]
fn a_sum_with_two_signs_is_skipped_and_named() {
    for (rows, data, skipped) in [
        ("a,b,c|x,1,10|y,2,15|z,3,5.5|Totales,6,30.5", &[2, 3, 4][..], "line 5"),
        ("a,b,c|x,10,45|y,5,15|Total Drinks,15,60|z,4,12|w,2,9|Total Food,6,21", &[2, 3, 5, 6], "lines 4, 7"),
        (
            "a;b;c|N;x;1,50|N;y;2,00|N Ergebnis;;3,50|S;z;4,00|S Ergebnis;;4,00|Gesamt;;7,50",
            &[2, 3, 5],
            "lines 4, 6, 7",
        ),
        ("a,b,c,d|x,p,USD,1.5|y,q,USD,2|Total: Ads,--,USD,3.5|Total: All,--,USD,3.5", &[2, 3], "lines 4, 5"),
        (
            "a,b,c,d|2026-03-01,,171,18.1|2026-03-01,x,120,12|2026-03-01,y,50,6|2026-03-01,z,1,0.1",
            &[3, 4, 5],
            "line 2",
        ),
        ("a,b,c|x,1,2|y,5,7|Total,6,9|Source: the till,,|Page 1,,", &[2, 3], "lines 4, 5, 6"),
        (
            "a,b,c|All total,,10.5|x,p,1.5|y,p,2|A total,,3.5|x,p,3|y,p,4|B total,,7|N total,,10.5",
            &[3, 4, 6, 7],
            "lines 2, 5, 8, 9",
        ),
        ("a,b|x,10|y,15|Total Wine,25|Total,50", &[2, 3, 4], "line 5"),
        ("a,b,c|All total,,14|A total,,4|x,p,4|B total,,10|y,p,10", &[4, 6], "lines 2, 3, 5"),
        ("a,b|Total,30|x,10|y,20", &[3, 4], "line 2"),
        ("a,b|x,33.33|y,33.33|z,33.33|Total,100.00", &[2, 3, 4], "line 5"),
        ("id,b|17,10|25,20|31,5|Σύνολο,35", &[2, 3, 4], "line 5"),
        ("a,b|x,10|y,20|Total Wine,30|Total,60", &[2, 3, 4], "line 5"),
    ] {
        let output = csv(table(rows), "").expect(rows);
        assert_eq!(lines(&output), data, "{rows}");
        let warning = format!("skipped {skipped}: a total or a footer; --totals keep overrides this");
        assert_eq!(output.warnings, warning, "{rows}");
        let kept = csv(table(rows), "--totals keep").expect(rows);
        assert_eq!((kept.records.len(), kept.warnings.contains("total")), (rows.matches('|').count(), false));
    }
}

#[test]
fn a_sum_with_one_sign_or_two_addends_stops_until_the_user_decides() {
    for (rows, data, line) in [
        ("a;b|x;10,00|y;15,00|Total HT;25,00|Total TTC;30,00", &[2, 3][..], 4),
        ("a,b,c|x,120,40%|y,70,30%|z,25,55%|Total,180,38%", &[2, 3, 4], 5),
        (
            "y,a,b,c|2026,Ohio,70113,911.37|2026,Texas,81250,704.22|2026,Totals,246375,2428.72|2026,Utah,45001,400.10|2026,Vermont,50011,413.03",
            &[2, 3, 5, 6],
            4,
        ),
        ("Item,Cost|Rent,1000|Food,500|Total expenses,1500", &[2, 3], 4),
        ("Item,Cost|Rent,500|Food,500|Total expenses,1000", &[2, 3], 4),
        (
            "Date,Item,Amt|2026-03-01,a,10|2026-03-01,b,20|2026-03-01,Day total,30|2026-03-02,a,15|2026-03-02,c,5|2026-03-02,Day total,20",
            &[2, 3, 5, 6],
            4,
        ),
        ("Order,Who,Amt|1001,A,10.25|1002,B,33.17|1003,C,5.13|3,,48.55", &[2, 3, 4], 5),
        ("Customer,Qty,Net,Tax|Ana,1,12.99,2.73|Ben,1,4.49,0.94|,2,17.48,3.67", &[2, 3], 4),
        ("Item,Qty,Price|Shirt,1,20|Cap,1,15|Overall,2,35", &[2, 3], 4),
        (
            "Cat,Item,Amt|A,x,10.25|A,y,33.17|,,43.42|B,z,5.13|C,u,40.71|C,v,10.11|,,50.82",
            &[2, 3, 5, 6, 7],
            4,
        ),
        (
            "Cat,Item,Amt|A,x,10.25|A,y,33.17|,,43.42|B,z,5.13|C,u,40.71|C,v,10.11|,,50.82|Total,,99.37",
            &[2, 3, 5, 6, 7],
            4,
        ),
        ("a,b|x,10|y,20|Yhteensä,30", &[2, 3], 4),
        ("a,b,c|x,11,104.81|y,4,715.72|Guztira,15,820.53", &[2, 3], 4),
        ("a,b,c|2026,Male,15|2026,Female,16|2026,Total,31", &[2, 3], 4),
        ("a,b,c|N,,30|N,x,10|N,y,20|S,,5|S,z,5|W,,13|W,v,6|W,w,7|Total,,48", &[3, 4, 6, 8, 9], 2),
    ] {
        let error = csv(table(rows), "").expect_err(rows);
        assert!(
            error.starts_with(&format!("input line {line}: ")) && error.contains("--totals skip"),
            "{error}"
        );
        assert_eq!(lines(&csv(table(rows), "--totals skip").expect(rows)), data, "{rows}");
    }
}

#[test]
fn a_total_affects_neither_types_nor_keys() {
    let input = table("id,name,sum|,,30.0|7,x,10|9,y,20");
    let output = csv(input, "--totals skip --key-column id").unwrap();
    assert_eq!(output.text(), "{'id':7,'name':'x','sum':10}{'id':9,'name':'y','sum':20}");
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Place {
    Nowhere,
    Above,
    Below,
}

/// A quantity and cents.
type Item = (i64, i64);

#[derive(Debug)]
struct Report {
    groups: Vec<Vec<Item>>,
    subtotals: Place,
    total: Place,
    /// `{}` stands for the name of the group.
    label: &'static str,
    has_quantity: bool,
    /// A second text column, which totals leave empty.
    has_customer: bool,
    is_german: bool,
}

impl Report {
    /// The text, and the lines of its totals.
    fn write(&self) -> (String, BTreeSet<u64>) {
        let sum = |items: &[Item]| items.iter().fold((0, 0), |sum, item| (sum.0 + item.0, sum.1 + item.1));
        let enclose = |rows: &mut Vec<_>, place, name: &str, items: &[Item]| {
            let total = (self.label.replace("{}", name), "", sum(items));
            match place {
                Place::Nowhere => {}
                Place::Above => rows.insert(0, total),
                Place::Below => rows.push(total),
            }
        };
        let mut rows = Vec::new();
        for (name, items) in ["North", "South", "East", "West"].into_iter().zip(&self.groups) {
            let names =
                ["Total Wine", "Tea", "Summer hat", "Ink", "Pad"].into_iter().cycle().skip(rows.len() + 1);
            let mut group = names.zip(items).map(|(name, item)| (name.to_owned(), "Ann", *item)).collect();
            enclose(&mut group, self.subtotals, name, items);
            rows.append(&mut group);
        }
        enclose(&mut rows, self.total, "All", &self.groups.concat());

        let (delimiter, mark) = if self.is_german { (";", ',') } else { (",", '.') };
        let line = |fields: [&str; 4]| {
            let shown = fields.into_iter().zip([true, self.has_customer, self.has_quantity, true]);
            shown
                .filter_map(|(field, is_shown)| is_shown.then_some(field))
                .collect::<Vec<_>>()
                .join(delimiter)
                + "\n"
        };
        let (mut text, mut totals) = (line(["Item", "Customer", "Quantity", "Amount"]), BTreeSet::new());
        for (number, (name, customer, (quantity, cents))) in (2..).zip(rows) {
            let sign = if cents < 0 { "-" } else { "" };
            let amount = format!("{sign}{}{mark}{:02}", cents.abs() / 100, cents.abs() % 100);
            text += &line([&name, customer, &quantity.to_string(), &amount]);
            totals.extend(customer.is_empty().then_some(number));
        }
        (text, totals)
    }
}

fn reports() -> impl Strategy<Value = Report> {
    const PLACES: &[Place] = &[Place::Nowhere, Place::Above, Place::Below];
    const LABELS: &[&str] = &[
        "Total",
        "Total {}",
        "{} Ergebnis",
        "Sous-total:",
        "ИТОГО",
        "{} 小計",
        "Guztira",
        "Cyfanswm {}",
        "{}",
        "",
        "--",
    ];
    let groups = vec(vec((1..40i64, -20_000..900_000i64), 2..7), 1..5);
    (groups, select(PLACES), select(PLACES), select(LABELS), any::<[bool; 3]>()).prop_map(
        |(groups, subtotals, total, label, [has_quantity, has_customer, is_german])| Report {
            groups,
            subtotals,
            total,
            label,
            has_quantity,
            has_customer,
            is_german,
        },
    )
}

/// The numbers that follow `start` in a message, up to the next word.
fn named(messages: &str, start: &str) -> BTreeSet<u64> {
    let rest = messages.split_once(start).unwrap_or_default().1.trim_start_matches('s');
    rest.split([' ', ',', ':']).filter(|word| !word.is_empty()).map_while(|word| word.parse().ok()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_total_that_is_kept_for_its_id_is_named(report in reports()) {
        let delimiter = if report.is_german { ';' } else { ',' };
        let mut text = String::new();
        for (number, line) in report.write().0.lines().enumerate() {
            text += &format!("R{number}{delimiter}{line}\n");
        }
        let totals = named(&csv(&text, "--totals skip").unwrap().warnings, "skipped line");
        match csv(&text, "") {
            Ok(output) => {
                let mentioned = &named(&output.warnings, "skipped line") | &named(&output.warnings, "kept line");
                prop_assert!(totals.is_subset(&mentioned), "{text}{}", output.warnings);
            }
            Err(error) => prop_assert!(["Total", "Sous-total:", "ИТОГО", "{} 小計"].contains(&report.label), "{text}{error}"),
        }
    }

    #[test]
    fn every_total_of_a_report_is_skipped_or_named(report in reports()) {
        let (text, totals) = report.write();
        let output = csv(&text, "").or_else(|error| {
            assert!(error.contains("--totals skip") && named(&error, "input line").is_subset(&totals), "{text}{error}");
            csv(&text, "--totals skip")
        });
        let output = output.unwrap();
        let (skipped, kept) = (named(&output.warnings, "skipped line"), named(&output.warnings, "kept line"));
        prop_assert!(skipped.is_subset(&totals) && totals.is_subset(&(&skipped | &kept)), "{text}{}", output.warnings);
        if report.has_customer || report.label.contains("otal") {
            let amounts = output.values().into_iter().map(|row| row["Amount"].as_f64().unwrap());
            let expected: i64 = report.groups.concat().iter().map(|item| item.1).sum();
            prop_assert_eq!((amounts.sum::<f64>() * 100.0).round() as i64, expected, "{}{}", text, output.warnings);
        }
    }
}
