//! Exports that only seem to have totals.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::csv;
use super::totals::table;

/// Returns the warnings.
fn assert_loads_every_row(text: &str) -> String {
    let [warnings, _] = ["", "--totals skip"].map(|flags| {
        let output = csv(text, flags).expect(text);
        assert_eq!((output.records.len(), output.skipped_rows), (text.lines().count() - 1, 0), "{text}");
        output.warnings
    });
    warnings
}

#[test]
fn a_coincidence_is_kept_without_a_warning() {
    for rows in [
        "a,b|x,10|y,20|z,30|w,45",
        "a,b|x,30|y,10|z,20|w,45",
        "a,b|x,5|y,-5|z,0",
        "id,b|1,10|2,17|3,12",
        "id,b|1,10|2,20|3,30",
        "a,qty,cost|x,1,4.50|y,1,4.50|z,2,9.00",
        "id,qty,cost|A1,1,10.00|A2,1,20.00|A3,2,30.00|A4,1,15.00|A5,3,15.00",
        "a,note,b|x,p,10|y,q,20|z,,30|v,,7|w,r,8",
        "day,donor,gift|2026-03-02,d1,25|2026-03-02,d2,25|2026-03-02,,50|2026-03-03,d4,10",
        "id,name,qty,cost|R1,c17,1,3.50|R2,c4,2,6.00|R3,c9,1,2.50|R4,,4,12.00|R5,c2,1,3.00",
        "id,dish,qty,cost|A1,Rice,1,3.50|A2,Soup,1,9.50|A3,Dim Sum,2,13.00|A4,Tea,1,3.00",
        "a,b,c|x,Dallas,7|Total Wine,Austin,10.50",
        "title,year,pages|Dune,1965,412|Emma,,",
    ] {
        assert_eq!(assert_loads_every_row(&table(rows)), "", "{rows}");
    }
}

#[test]
fn a_doubtful_row_is_kept_and_named() {
    for (rows, line) in [
        ("a,b|x,10|y,20|z,30", 4),
        ("a,b|x,30|y,10|z,20", 2),
        ("a,qty,cost|x,1,10.00|y,1,20.00|z,2,30.00", 4),
        ("a,qty,cost|x,1,10|y,4,15|z,5,25", 4),
        (
            "Id,Date,Station,Amount|101,2026-03-01,Shell,20.00|102,2026-03-05,BP,30.00|103,2026-03-09,Total,50.00",
            4,
        ),
        ("Customer,Qty,Amount|Ana,1,19.99|Ben,1,19.99|,2,39.98", 4),
        ("dish,cost|Dim Sum,6.50|Tea,3.00|Dim Sum,9.50", 4),
        ("word,a,b|the,9,7|of,8,3|total,6,14|brought,6,14|and,5,2", 4),
        ("station,cost|Shell,41.10|Total,45.20|Esso,38.00", 3),
        ("page,users,time|x,120,0:40|y,70,0:30|Total,180,0:38", 4),
        ("title,year,pages|Dune,1965,412|Emma,1815,474|The Left Hand of Darkness", 4),
        ("title,year,pages|Dune,1965,412|Emma,1815,474|Sapiens: A Brief History,,", 4),
    ] {
        let warnings = assert_loads_every_row(&table(rows));
        assert!(warnings.starts_with(&format!("kept line {line}:")), "{rows}: {warnings}");
    }
}

#[test]
fn a_word_that_ordinary_rows_have_is_no_label() {
    for question in ["Overall", "Overall rating"] {
        let mut text = String::from("Site,Question,Reviewer,Seq\n");
        for row in 0..18 {
            text += &format!(
                "{},{question},{},{}\n",
                ["A", "B"][row / 9],
                ["north", "south", ""][row % 3],
                row % 9 + 1
            );
        }
        assert_loads_every_row(&text);
    }
}

/// Lines 4 and 7 are the sums of the two rows above them.
fn ledger(ids: &str, label: &str) -> String {
    let rows = "Night,204,88.43,107.00|Dinner,204,41.17,49.82|{},,129.60,156.82|\
        Night,311,97.52,118.00|Parking,311,15.29,18.50|{},,112.81,136.50";
    let mut text = String::from("Line,Kind,Room,Net,Gross\n");
    for (id, row) in ids.split(',').zip(rows.split('|')) {
        text += &format!("{id},{}\n", row.replace("{}", label));
    }
    text
}

#[test]
fn a_sum_with_its_own_id_is_kept_and_named_unless_the_user_skips_it() {
    for ids in ["L1,L2,L3,L4,L5,L6", "1001,1002,1003,1004,1005,1006", "tx_9f,tx_2c,tx_7a,tx_1d,tx_4b,tx_3e"] {
        let text = ledger(ids, "Paid by card");
        let output = csv(&text, "").expect(ids);
        assert_eq!(output.records.len(), 6, "{ids}");
        assert!(output.warnings.starts_with("kept lines 4, 7:"), "{ids}: {}", output.warnings);
        assert_eq!(csv(&text, "--totals skip").expect(ids).skipped_rows, 2, "{ids}");
    }
}

#[test]
fn a_product_named_like_a_total_does_not_stop_a_load_if_it_has_an_id() {
    let rows = "Day,Customer,Product,Units,Amount|{},c0,Wax,1,17.50|{},c1,Total Care,1,17.50|{},c2,Interior,1,17.50|\
        {},c3,Interior,2,35.00|{},c4,Total Care,2,35.00|{},c5,Wax,2,35.00";
    assert_eq!(csv(table(&rows.replace("{}", "2026-05-11")), "").unwrap().records.len(), 6);
}

#[test]
fn a_total_is_skipped_if_it_has_a_plain_label_or_only_seems_to_have_an_id() {
    for (ids, label) in [
        ("L1,L2,L3,L4,L5,L6", "Total"),
        ("1,2,3,4,5,6", "Stay"),
        ("2,3,4,5,6,7", "Stay"),
        ("S7,S7,S7,S8,S8,S8", "Stay"),
        ("L1,L2,,L3,L4,", "Stay"),
        ("L1,L2,S7_total,L3,L4,S8_total", "Stay"),
        ("110,120,230,130,140,270", "Stay"),
    ] {
        assert_eq!(csv(ledger(ids, label), "").expect(ids).skipped_rows, 2, "{ids}");
    }
}

/// A day's orders. With round prices, many rows are the sum of their neighbours.
fn exports() -> impl Strategy<Value = String> {
    let item = select(&["Rice", "Tea", "Soup", "Cake", "Dim Sum", "Total Care", "Blue overall"][..]);
    let customer = select(&["Ann", "Bo", "Cy", "Di", ""][..]);
    let rows = vec((item, customer, 1..4, 1..7), 3..12);
    (rows, select(&["", "A", "#10"][..]), any::<[bool; 4]>()).prop_map(|(rows, prefix, has_column)| {
        let line = |id: &str, optional: [&str; 4], amount: &str| {
            let shown = optional.into_iter().zip(has_column).filter(|(_, is_shown)| *is_shown);
            let middle: String = shown.flat_map(|(field, _)| [field, ","]).collect();
            format!("{id},{middle}{amount}\n")
        };
        let mut text = line("Order", ["Date", "Item", "Customer", "Quantity"], "Amount");
        for (number, (item, customer, quantity, price)) in (1..).zip(rows) {
            let amount = format!("{}.00", quantity * price * 5);
            text += &line(
                &format!("{prefix}{number}"),
                ["2026-03-02", item, customer, &format!("{quantity}")],
                &amount,
            );
        }
        text
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn an_ordinary_export_loses_no_row_and_never_stops(text in exports()) {
        assert_loads_every_row(&text);
    }
}
