//! An id has one numbering of nested Protobuf messages for ever.

use super::*;

const WITH_MAP: &str = "syntax = 'proto3'; message Order { map<string, string> labels = 1; message Created {} message Cancelled {} }";

/// The index of `Cancelled` if the map's entry counts, and if it does not.
const COUNTED: u8 = 2;
const SKIPPED: u8 = 1;

fn request(text: &str, normalize: bool) -> v1::RegisterSchemaRequest {
    let definition = Some(v1::SchemaDefinition { format: "PROTOBUF".into(), ..definition(text) });
    v1::RegisterSchemaRequest { subject: "t-value".into(), definition, normalize, ..Default::default() }
}

impl Registry {
    /// Returns the id, and the index that it gives `Cancelled`.
    fn send(&mut self, request: &v1::RegisterSchemaRequest) -> (i32, u8) {
        let id = self.write(|view| view.register(request)).unwrap().id;
        (id, self.state.parsed(id).unwrap().message_indexes(Some("Order.Cancelled")).unwrap()[2] / 2)
    }

    /// What Java sends for a generated class, what Python sends, and what is served.
    fn forms(&self, id: i32) -> [String; 3] {
        let (schema, stored) = (self.state.parsed(id).unwrap(), self.state.stored(id).unwrap());
        [schema.canonical(), schema.serialized().unwrap(), self.view().served(stored)]
    }
}

#[test]
fn each_writer_gets_an_id_with_its_own_numbering() {
    let mut registry = Registry::default();
    assert_eq!(registry.send(&request(WITH_MAP, false)), (1, COUNTED));
    let [spelled_out, descriptor, served] = registry.forms(1);
    assert_eq!(registry.send(&request(WITH_MAP, true)), (1, COUNTED), "it does not reveal its numbering");
    assert_eq!(registry.view().lookup(&request(&spelled_out, true), false).unwrap().id, 1);
    assert_eq!(registry.send(&request(&spelled_out, true)), (2, SKIPPED));
    for (text, normalize) in [(&spelled_out, false), (&descriptor, true), (&served, false), (&served, true)] {
        assert_eq!(registry.send(&request(text, normalize)), (1, COUNTED), "{text}");
    }

    let mut other = Registry::default();
    assert_eq!(other.send(&request(WITH_MAP, true)), (1, SKIPPED));
    other.set_mode("t-value", "READONLY").unwrap();
    assert_eq!(other.send(&request(&descriptor, false)), (1, SKIPPED), "a producer is not locked out");
    other.set_mode("t-value", "").unwrap();
    assert_eq!(other.send(&request(&descriptor, false)), (2, COUNTED));
}

#[test]
fn a_subject_that_normalizes_does_not_renumber() {
    let mut registry = Registry::default();
    let setting = v1::ConfigureSchemasRequest { normalize: Some(true), ..Default::default() };
    registry.write(|view| view.configure(&setting)).unwrap();
    assert_eq!(registry.send(&request(WITH_MAP, false)), (1, COUNTED));
}

#[test]
fn an_import_keeps_its_numbering_and_the_served_text_is_no_conflict() {
    let mut source = Registry::default();
    source.send(&request(WITH_MAP, false));
    let (stored, mut served) = (source.export(), source.export());
    served.schemas[0].definition.as_mut().unwrap().text = source.forms(1)[2].clone();
    for (first, second) in [(&stored, &served), (&served, &stored)] {
        let mut copy = Registry::default();
        assert_eq!([first, second].map(|it| copy.import(it)), [Ok([1, 1, 0]), Ok([0; 3])]);
        assert_eq!(copy.send(&request(&source.forms(1)[1], false)), (1, COUNTED));
    }

    let mut registry = Registry::default();
    registry.set_mode("", "IMPORT").unwrap();
    assert_eq!(
        registry.send(&v1::RegisterSchemaRequest { id: Some(7), ..request(WITH_MAP, false) }),
        (7, SKIPPED)
    );
    assert_eq!(registry.forms(7)[2], WITH_MAP);
    source.set_mode("other", "IMPORT").unwrap();
    let again =
        v1::RegisterSchemaRequest { subject: "other".into(), id: Some(1), ..request(WITH_MAP, false) };
    assert_eq!(source.send(&again), (1, COUNTED));
}
