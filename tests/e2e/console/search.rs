//! What a search finds, and what its pages say about the result.

use caudal_harness::Fixture;
use caudal_tests::console::{Client, Response, encode};

fn search(client: &Client, kind: &str, text: &str) -> Response {
    client.get(&format!("/ui/topics/t?from=oldest&{}", encode(&[("match", kind), ("q", text)])))
}

#[test]
fn an_empty_last_page_shows_the_total_of_the_earlier_ones() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("hay\n".repeat(10) + &"needle\n".repeat(50)).ok("produce t");

    let pages = Client::of(&broker).pages("/ui/topics/t?q=needle");
    pages[1].assert(200, "0 results on this page, 50 in total.");
    pages[1].assert(200, "No more results");
    assert!(!pages[1].body.contains("No matching records"));
    assert!(pages[1].link("Download").is_none() && pages[1].link("Download all").is_some());
}

#[test]
fn a_text_that_looks_like_a_field_suggests_the_search_by_field() {
    let broker = Fixture::new().topic("t").broker();
    broker.input("{\"customer\":{\"id\":41}}\n{\"customer\":{\"id\":42}}\n").ok("produce t");
    let client = Client::of(&broker);

    let by_field = client.get(&search(&client, "text", "customer.id = 42").link("Search by field").unwrap());
    assert_eq!((by_field.places(), by_field.link("Search by field")), (vec![(0, 1)], None));

    for text in ["customer", "YWJjZA==", "/orders?id=42", "if a = b"] {
        assert_eq!(search(&client, "text", text).link("Search by field"), None, "{text}");
    }
}

#[test]
fn a_regular_expression_matches_characters_in_text_and_also_bytes_in_binary_data() {
    let broker = Fixture::new().topic("t").broker();
    broker.input(b"Jos\xc3\xa9 1\nJose 2\nJos\\u00e9 3\n\xff\x01Jos\xc3\xa9 4\n").ok("produce t");
    let client = Client::of(&broker);

    for (expression, offsets) in [
        (r"Jos.\s", &[0, 1, 2, 3][..]),
        ("Jos[eé]", &[0, 1, 2, 3]),
        ("(?i)JOSÉ", &[0, 2, 3]),
        (r"^\S{4} [\d]$", &[0, 1, 2]),
        (r"^Jos..\s", &[]),
        (r"^\pL+ \d", &[0, 1, 2]),
        (r"^\w{4}\b\W\b{start}\w+", &[1]),
        (r"\\u", &[2]),
        (r"^\xff\x01", &[3]),
        (r"^..J", &[3]),
    ] {
        let page = search(&client, "regex", expression);
        let found: Vec<_> = page.places().into_iter().map(|(_, offset)| offset).collect();
        assert_eq!((page.status, &found[..]), (200, offsets), "{expression}");
    }
    search(&client, "regex", r"Jos.\s").assert(200, "<mark>José </mark>");
    search(&client, "regex", r"[+-\d]").assert(400, "invalid range boundary");
}
