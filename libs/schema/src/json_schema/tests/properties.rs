//! Properties of random schemas, values, numbers and patterns.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};

use super::{JsonSchema, schema};
use crate::json_schema::number::Number;

fn values() -> BoxedStrategy<Value> {
    let scalars =
        select(vec![json!(null), json!(true), json!(0), json!(2), json!(1.5), json!(""), json!("a")]);
    let nested = |inner: BoxedStrategy<Value>| {
        let objects = btree_map(select(vec!["a", "b", "c"]), inner.clone(), 0..3).prop_map(|map| json!(map));
        prop_oneof![vec(inner, 0..3).prop_map(Value::from), objects]
    };
    scalars.prop_recursive(2, 8, 2, nested).boxed()
}

/// Without `oneOf` and `default`, for which compatibility is deliberately lenient.
fn schemas() -> BoxedStrategy<Value> {
    let leaves = json!([true, false, {"type": "integer"}, {"type": ["number", "null"]}, {"type": "object"},
        {"minimum": 0}, {"exclusiveMinimum": 0}, {"maxItems": 1}, {"enum": [0, "a"]}, {"required": ["a"]},
        {"pattern": "a"}, {"multipleOf": 2}, {"items": {"$ref": "#"}}]);
    let combine = |(kind, a, b): (u8, Value, Value)| match kind {
        0 => json!({"properties": {"a": a}, "additionalProperties": b}),
        1 => json!({"properties": {"b": a}, "patternProperties": {"[ab]": b}}),
        2 => json!({"prefixItems": [a], "items": b}),
        3 => json!({"anyOf": [a, b]}),
        4 => json!({"allOf": [a, b]}),
        5 => json!({"if": a, "else": b}),
        6 => json!({"dependencies": {"a": a}, "propertyNames": b}),
        _ => json!({"allOf": [a], "unevaluatedProperties": b}),
    };
    let leaves = select(leaves.as_array().unwrap().clone());
    leaves.prop_recursive(3, 12, 2, move |inner| (0..8_u8, inner.clone(), inner).prop_map(combine)).boxed()
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(48), ..ProptestConfig::default() })]

    #[test]
    fn a_compatible_reader_accepts_what_the_writer_accepts(all in vec(schemas(), 6), values in vec(values(), 20)) {
        let all: Vec<_> = all.iter().map(|text| schema(&text.to_string())).collect();
        for (reader, writer) in all.iter().flat_map(|reader| all.iter().map(move |writer| (reader, writer))) {
            if reader.incompatibilities(writer).is_empty() {
                for value in values.iter().map(Value::to_string) {
                    let holds = writer.validate(value.as_bytes()).is_err() || reader.validate(value.as_bytes()).is_ok();
                    prop_assert!(holds, "{} reads {}: {}", reader.canonical, writer.canonical, value);
                }
            }
        }
    }

    #[test]
    fn an_unchanged_field_never_blocks_a_change(field in schemas()) {
        let field = field.to_string().replace('#', "#/properties/a");
        let version = |max| schema(&format!("{{'properties':{{'a':{field}}},'maxProperties':{max}}}"));
        prop_assert_eq!(version(2).incompatibilities(&version(1)), []);
    }

    #[test]
    fn decimals_behave_like_scaled_integers(a in -2000..2000_i64, b in -50..50_i64, exponent in -25..25_i32) {
        let (x, y) = (Number::new(&format!("{a}e{exponent}")), Number::new(&format!("{b}.0E{exponent}")));
        prop_assert_eq!(x.compare(&y), a.cmp(&b));
        prop_assert!(b <= 0 || x.is_multiple_of(&y) == (a % b == 0));
        prop_assert_eq!(Number::new(&x.to_string()), x);
    }

    #[test]
    fn any_text_is_a_pattern_and_a_reference_or_an_error(text in r"[\\\[\](){}?*<=!^$|#/%.é1abcdpu-]{0,9}") {
        for keyword in ["pattern", "$ref", "$id", "type", "items"] {
            if let Ok(schema) = JsonSchema::parse(&json!({keyword: text}).to_string(), &[]) {
                drop(schema.validate(json!(text).to_string().as_bytes()));
            }
        }
    }
}
