//! Names in another case, and the names of declarations.

use super::changes::structure;
use super::*;

#[test]
fn only_a_top_level_name_in_another_case_shares_a_column_and_its_spelling_is_kept() {
    let documents = [r#"{"Total":1,"É":[{"X":1}]}"#, r#"{"total":2.5,"é":[{"x":2}]}"#];
    for size in [1, 2] {
        let mut table = Table::declaring(&[]);
        let loaded = documents.chunks(size).map(|chunk| table.load(chunk)).last().unwrap();
        assert_eq!(table.columns(), "Total=double É=list<struct<X=long x_2=long>>");
        let rest = r#"{"_src_names":{"Total":"total","É":"é"}}"#;
        let expected = json!({"Total": 2.5, "É": [{"X": null, "x_2": 2}], "_rest": rest});
        assert_eq!(loaded.payload().as_array().unwrap().last().unwrap(), &expected);
        assert!(loaded.unfit.is_empty());
    }
}

#[test]
fn a_declared_nested_field_matches_in_any_case_and_its_spelling_is_kept() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"items":[{"id":1,"k":1}]}"#]);
    table.decoder = Table::declaring(&["items.id=long"]).decoder;
    let loaded = table.load(&[r#"{"items":[{"id":2},{"ID":3,"K":4}]}"#]);
    assert_eq!(table.columns(), "items=list<struct<id=long k=long K_2=long>>");
    assert_eq!(loaded.payload()[0]["_rest"], r#"{"_src_names":{"items.1.id":"ID"}}"#);
}

#[test]
fn a_field_with_the_new_name_of_a_column_is_a_merge_until_both_are_declared() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"amt":1}"#]);
    let rename = |column: &mut NestedField| {
        if column.name == "amt" {
            column.name = "price".to_owned();
        }
    };
    let renamed = mapping::edited(&table.schema, &rename).unwrap();
    table.schema = Mapping::of(&table.schema).apply(&[], &renamed).unwrap();
    let loaded = table.load(&[r#"{"amt":2}"#, r#"{"price":99}"#]);
    let rest = r#"{"_src_names":{"amt":"price"}}"#;
    assert_eq!(loaded.payload(), json!([{"price": 2}, {"price": 99, "_rest": rest}]));
    assert_eq!(loaded.rows.merged["price"], "amt");
    table.decoder = Table::declaring(&["amt=long", "price=long"]).decoder;
    assert_eq!(table.load(&[r#"{"price":5}"#]).payload(), json!([{"price_2": 5}]));
}

#[test]
fn declaring_both_spellings_ends_their_merge() {
    let mut table = Table::declaring(&[]);
    table.load(&[r#"{"t":1}"#, r#"{"T":2}"#]);
    table.decoder = Table::declaring(&["t=long", "T=long"]).decoder;
    assert_eq!(table.load(&[r#"{"t":3}"#, r#"{"T":4}"#]).payload(), json!([{"t": 3}, {"T_2": 4}]));
}

#[test]
fn two_spellings_in_one_record_are_two_fields_from_then_on() {
    let mut table = Table::declaring(&[]);
    let loaded = table.load(&[r#"{"Total":1}"#, r#"{"total":2.5}"#, r#"{"total":3,"Total":4}"#]);
    assert_eq!(loaded.payload(), json!([{"Total": 1}, {"total_2": 2.5}, {"Total": 4, "total_2": 3.0}]));
    // Releases 0.3.0 and 0.4.0 created the same columns if the spellings were in different records.
    let loaded = table.load(&[r#"{"total":5}"#, r#"{"TOTAL":6}"#, r#"{"TOTAL":7,"total":8}"#]);
    let rest = r#"{"_src_names":{"Total":"TOTAL"}}"#;
    let expected =
        json!([{"total_2": 5.0}, {"Total": 6, "_rest": rest}, {"Total": 7, "total_2": 8.0, "_rest": rest}]);
    assert_eq!(loaded.payload(), expected);
}

#[test]
fn a_writers_schema_in_another_case_keeps_its_types_and_its_placeholders() {
    let envelope = |name: &str, kind: &str, value: Value| {
        let value = json!({"schema": structure(&json!({name: kind})), "payload": {name: value}});
        with_key("k", record(value.to_string()))
    };
    let mut table = Table::new(DecodeOptions { mode: Mode::Upsert, ..DecodeOptions::default() });
    table.load_records(&[envelope("Code", "int32", json!(1))]);
    let placeholder = json!("__debezium_unavailable_value");
    let loaded = table
        .load_records(&[envelope("code", "string", json!("2")), envelope("CODE", "string", placeholder)]);
    assert_eq!(
        (table.columns().as_str(), &loaded.payload()[0]),
        ("Code=int Code_2=string", &json!({"Code_2": "2", "_rest": r#"{"_src_names":{"Code":"code"}}"#}))
    );
    assert_eq!(loaded.rows.unchanged[0].columns(&table.schema).len(), 2);
}

#[test]
fn maps_and_json_text_keep_the_case_of_their_keys() {
    let mut table = Table::declaring(&["m=map<string,long>", "j=json"]);
    let loaded = table.load(&[r#"{"m":{"k":1},"j":{"k":1}}"#, r#"{"M":{"K":2},"J":{"K":2}}"#]);
    let rest = r#"{"_src_names":{"m":"M","j":"J"}}"#;
    assert_eq!(loaded.payload()[1], json!({"m": [["K", 2]], "j": r#"{"K":2}"#, "_rest": rest}));
}

#[test]
fn a_declaration_finds_its_field_in_any_case_and_with_dots() {
    let document = r#"{"Total":1,"No. of items":2,"Amt.":3,"Price":4,"Price.net":5,"O":{"a.b":6}}"#;
    let declared =
        ["total=int", "no. of items=int", "Amt.=int", "price.net=int", "o.a.b=int", "o.new=int", "x.y=int"];
    let mut table = Table::declaring(&declared);
    table.load(&[document]);
    assert_eq!(
        table.columns(),
        "Total=int No_ of items=int Amt_=int Price_net=int O=struct<a_b=int new=int> x=struct<y=int> Price=long"
    );
    let mut table = Table::declaring(&["a=int", "A=string"]);
    assert_eq!(table.load(&[r#"{"a":1}"#, r#"{"A":2}"#]).payload(), json!([{"a": 1}, {"A_2": "2"}]));
}

#[test]
fn a_declaration_without_a_field_is_reported_with_the_nearest_name() {
    let mut table = Table::declaring(&["totl=int", "refund=int", "order=int"]);
    let parsed = table.load(&[r#"{"Order":null,"Total":1,"Refused.at":2}"#]).parsed;
    let nearest = |schema: &Schema| {
        let quoted = |line: &String| Vec::from_iter(line.split('\'').skip(1).step_by(2)).join(" ");
        Vec::from_iter(parsed.unmatched_declarations(schema).iter().map(quoted))
    };
    assert_eq!(nearest(&initial_schema()), ["totl Total", "refund"]);
    // A later run knows the columns, and a field may just be rare.
    assert_eq!(nearest(&table.schema), ["totl Total"]);
}

#[test]
fn the_comments_that_an_older_release_changes_take_precedence_over_the_mapping() {
    let mut table = Table::declaring(&["n=long"]);
    table.load(&[r#"{"n":1,"blank":""}"#]);
    let first = table.schema.clone();
    table.decoder = Table::declaring(&["n=string"]).decoder;
    table.may_rewrite = false;
    table.load(&[r#"{"n":"x","blank":"text"}"#]);
    assert_eq!(table.columns(), "n=long blank=string n_2=string");
    for mapping in [Mapping::default(), Mapping::of(&first)] {
        assert_eq!(mapping.apply(&[&first], &table.schema).unwrap(), table.schema);
    }
}
