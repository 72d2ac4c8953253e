//! Tests of the decisions, on a log in memory.

mod import;
mod maps;
mod model;
mod permissions;
mod register;
mod teams;

use bytes::Bytes;
use caudal_broker_base::refusal::{AccessRefusal, Refusal};
use caudal_broker_base::rights::{Operation, Right};
use caudal_broker_state::RegistrySettings;
use caudal_proto::v1;
use caudal_schema::SchemaId;

use crate::{Caller, Decision, State, View};

/// The error is the REST API's code.
type Outcome<T> = Result<T, u32>;

#[derive(Default)]
struct Registry {
    state: State,
    floor: i32,
    log: Vec<Bytes>,
    /// The caller's permissions on the topic `t`; `None` for an administrator.
    user: Option<Vec<Operation>>,
    settings: RegistrySettings,
    /// The subject that a topic reads without ids.
    bound: &'static str,
}

impl Caller for Registry {
    fn time_ms(&self) -> i64 {
        0
    }

    fn may(&self, right: Right<'_>) -> bool {
        let is_own = right.name == "t" || right.name.starts_with("com.acme.");
        self.user.as_ref().is_none_or(|allowed| is_own && allowed.contains(&right.operation))
    }

    fn require(&self, right: Right<'_>) -> Result<(), Refusal> {
        let (operation, resource, name) = (right.operation, right.resource, right.name.to_owned());
        self.may(right)
            .then_some(())
            .ok_or(AccessRefusal::NotAllowed { user: String::new(), operation, resource, name }.into())
    }

    fn require_producer(&self) -> Result<(), Refusal> {
        self.require(Right::topic(Operation::Write, "t"))
    }

    fn settings(&self) -> RegistrySettings {
        self.settings
    }

    fn is_read_by_position(&self, subject: &str) -> bool {
        subject == self.bound
    }

    fn is_validated_against(&self, _: &str) -> bool {
        false
    }
}

fn code(refusal: Refusal) -> u32 {
    match refusal {
        Refusal::Registry(refusal) => refusal.code(),
        Refusal::Access(_) => 403,
        _ => 400,
    }
}

fn definition(text: &str) -> v1::SchemaDefinition {
    v1::SchemaDefinition { text: text.to_owned(), ..Default::default() }
}

/// An Avro record with a field for each letter. Those in lower case have a default.
fn record(fields: &str) -> v1::SchemaDefinition {
    let field = |name: char| {
        let default = if name.is_lowercase() { r#", "default": 0"# } else { "" };
        format!(r#"{{"name": "{}", "type": "int"{default}}}"#, name.to_lowercase())
    };
    let fields: Vec<String> = fields.chars().map(field).collect();
    definition(&format!(r#"{{"type": "record", "name": "R", "fields": [{}]}}"#, fields.join(", ")))
}

/// An array of the record in a version of a subject.
fn array_of(subject: &str, version: i32) -> v1::SchemaDefinition {
    let references = vec![v1::SchemaReference { name: "R".into(), subject: subject.into(), version }];
    v1::SchemaDefinition { references, ..definition(r#"{"type": "array", "items": "R"}"#) }
}

impl Registry {
    fn view(&self) -> View<'_> {
        View::new(&self.state, self.floor, self)
    }

    fn write<R>(&mut self, decide: impl FnOnce(&View<'_>) -> Decision<R>) -> Outcome<R> {
        let (response, change) = decide(&self.view()).map_err(code)?;
        if let Some(change) = change {
            self.floor = change.floor.unwrap_or(self.floor);
            self.log.push(change.batch.clone());
            assert_eq!(self.state.apply(&[change.batch], change.header.last_offset() + 1), Ok(true));
        }
        Ok(response)
    }

    /// Returns the id and the version.
    fn register(&mut self, subject: &str, definition: v1::SchemaDefinition) -> Outcome<(i32, i32)> {
        let request = v1::RegisterSchemaRequest {
            subject: subject.into(),
            definition: Some(definition),
            ..Default::default()
        };
        self.write(|view| view.register(&request)).map(|it| (it.id, it.version))
    }

    fn delete(&mut self, subject: &str, version: Option<i32>, permanent: bool) -> Outcome<Vec<i32>> {
        let request = v1::DeleteSchemasRequest { subject: subject.into(), version, permanent };
        self.write(|view| view.delete(&request)).map(|it| it.versions)
    }

    fn set_level(&mut self, subject: &str, level: &str) -> Outcome<()> {
        let request = v1::ConfigureSchemasRequest {
            subject: subject.into(),
            compatibility: Some(level.into()),
            ..Default::default()
        };
        self.write(|view| view.configure(&request)).map(drop)
    }

    fn set_mode(&mut self, subject: &str, mode: &str) -> Outcome<()> {
        let request = v1::ConfigureSchemasRequest {
            subject: subject.into(),
            mode: Some(mode.into()),
            ..Default::default()
        };
        self.write(|view| view.configure(&request)).map(drop)
    }

    fn get(&self, id: i32) -> Outcome<()> {
        self.view().schema(SchemaId::Number(id)).map(drop).map_err(code)
    }

    fn export(&self) -> v1::ImportSchemasRequest {
        let v1::ListSubjectsResponse { subjects, settings, highest_id, .. } =
            self.view().list(&v1::ListSubjectsRequest { name: String::new(), deleted: true }).unwrap();
        v1::ImportSchemasRequest {
            schemas: self.view().export(0).schemas,
            subjects,
            settings,
            highest_id,
            ..Default::default()
        }
    }

    /// Returns the numbers of changed schemas, versions and settings.
    fn import(&mut self, request: &v1::ImportSchemasRequest) -> Outcome<[u32; 3]> {
        self.write(|view| view.import(request)).map(|it| [it.schemas, it.versions, it.settings])
    }
}
