//! `caudal schema`.

use super::*;

#[test]
fn an_incompatible_change_is_explained_by_field_and_not_registered() {
    let broker = Fixture::new().broker();
    let id = register(&broker, "s", ORDER);
    assert!(broker.input(ORDER).run("schema register s -").success().unwrap().starts_with("already"));
    let required = order_with("count").replace(r#","default":7"#, "");
    for command in ["check", "register"] {
        let outcome = broker.input(&required).run(format!("schema {command} s - --json"));
        outcome.assert_fails(1, "not BACKWARD compatible with version 1 of s");
        assert_eq!(outcome.json()["problems"][0]["field"], "count");
    }
    assert_eq!(broker.ok("schema compatibility s --set forward-transitive"), "FORWARD_TRANSITIVE\n");
    assert_eq!(broker.ok("schema compatibility"), "BACKWARD\n");
    broker.input(&required).ok("schema check s -");
    assert!(broker.input(&required).fails("schema check misspelled -", 1).contains("pass --allow-new"));
    broker.input(&required).ok("schema check new - --allow-new");
    let versions =
        |flags| broker.run(format!("schema list --json {flags}")).json()["subjects"][0]["versions"].clone();
    assert_eq!(versions(""), json!([1]));
    register(&broker, "s", &required);

    broker.run("schema delete s@1").assert_fails(2, "--yes");
    broker.ok("schema delete s@1 --yes");
    assert_eq!([versions(""), versions("--deleted")], [json!([2]), json!([1, 2])]);
    assert_eq!(broker.ok("schema show s@1"), broker.ok(format!("schema show --id {id}")));
    broker.ok("schema delete s@1 --yes --permanent");
    broker.run(format!("schema show --id {id}")).assert_fails(1, "schema");
}

#[test]
fn schema_files_are_read_as_editors_save_them() {
    let broker = Fixture::new().broker();
    let from_file = |name: &str, bytes: &[u8]| {
        let path = broker.path(name);
        std::fs::write(&path, bytes).unwrap();
        broker.run(format!("schema register s {} --json", path.display()))
    };
    let (id, windows) = (register(&broker, "s", ORDER), format!("\u{feff}{}", ORDER.replace(',', ",\r\n")));
    let utf_16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(from_file("order.json", windows.as_bytes()).json()["id"], id);
    assert_eq!(from_file("ORDER.AVSC", &utf_16).json()["id"], id);
    from_file("a.json", br#"{"type":"string"}"#).assert_fails(2, "--type");
    from_file("a.json", b"{\n,").assert_fails(1, "line 2");
    from_file("a.proto", b"").assert_fails(1, "empty");
    from_file("a.avsc", &vec![b' '; 3 << 20]).assert_fails(1, "larger than");
}

#[test]
fn avro_files_may_have_comments_and_errors_name_their_line_and_a_guessed_format() {
    let broker = Fixture::new().broker();
    let from_file = |command: &str, name: &str, text: &str| {
        let path = broker.path(name);
        std::fs::write(&path, text).unwrap();
        broker.run(format!("schema {command} s {} --json", path.display()))
    };
    let commented = format!("/*\n * Licence\n */\n{}", ORDER.replace('[', "[ // the fields\n"));
    let id = from_file("register", "order.avsc", &commented).json()["id"].clone();
    assert_eq!(from_file("register", "order.json", &commented).json()["id"], id);
    assert_eq!(id, register(&broker, "other", ORDER));

    for command in ["register", "check"] {
        let broken = from_file(command, "order.avsc", &commented.replace("]}", "}"));
        broken.assert_fails(1, "at line 5, column ");
        assert!(!broken.stderr.contains("is a guess"), "{broken:?}");

        let guessed = from_file(command, "order.json", &format!("# Licence\n{ORDER}"));
        guessed
            .assert_fails(1, "the format Protobuf is a guess from the content: if it is wrong, pass --type");
    }
    from_file("register", "a.json", "// Licence\n{\"type\":\"object\"}")
        .assert_fails(1, "does not allow comments");
    from_file("register", "empty.json", "// Licence\n").assert_fails(1, "there is no schema");

    let path = broker.path("proto.json");
    std::fs::write(&path, "// Licence\nsyntax = \"proto3\"; message A {}").unwrap();
    broker.ok(format!("schema register p {}", path.display()));
}

#[test]
fn a_subject_cannot_be_named_like_a_version() {
    let broker = Fixture::new().broker();
    broker.run("schema register x@1 -").assert_fails(2, "without @VERSION");
    register(&broker, "x@home", ORDER);
}
