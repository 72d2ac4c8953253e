//! Compatibility levels and modes, for the registry and for each subject.

use caudal_broker_base::refusal::{Refusal, RegistryRefusal};
use caudal_broker_base::rights::Operation;
use caudal_proto::v1;
use caudal_schema::Compatibility;

use crate::change::{Decision, conflict};
use crate::record::Record;
use crate::view::{View, check_subject, shown};

const READWRITE: &str = "READWRITE";
const READONLY: &str = "READONLY";
/// As the registry's mode, it overrides those of the subjects.
const READONLY_OVERRIDE: &str = "READONLY_OVERRIDE";
pub(crate) const IMPORT: &str = "IMPORT";

/// Checks the names, and converts them to upper case.
pub(crate) fn checked(mut settings: v1::SchemaSettings) -> Result<v1::SchemaSettings, RegistryRefusal> {
    let v1::SchemaSettings { compatibility, mode, .. } = &mut settings;
    if !compatibility.is_empty() && Compatibility::from_name(compatibility).is_none() {
        return Err(RegistryRefusal::InvalidLevel { level: shown(compatibility) });
    }
    if !["", READWRITE, READONLY, READONLY_OVERRIDE, IMPORT].iter().any(|it| it.eq_ignore_ascii_case(mode)) {
        return Err(RegistryRefusal::InvalidMode { mode: shown(mode) });
    }
    compatibility.make_ascii_uppercase();
    mode.make_ascii_uppercase();
    Ok(settings)
}

/// Fills in what `own` does not set.
pub(crate) fn merged(own: v1::SchemaSettings, fallback: v1::SchemaSettings) -> v1::SchemaSettings {
    let either = |own: String, fallback| if own.is_empty() { fallback } else { own };
    v1::SchemaSettings {
        compatibility: either(own.compatibility, fallback.compatibility),
        mode: either(own.mode, fallback.mode),
        normalize: own.normalize.or(fallback.normalize),
    }
}

fn scope(subject: &str) -> String {
    if subject.is_empty() {
        "the schema registry".to_owned()
    } else {
        format!("subject {:?}", shown(subject))
    }
}

/// The empty subject stands for the registry.
impl View<'_> {
    pub fn own_settings(&self, subject: &str) -> Result<v1::SchemaSettings, Refusal> {
        self.require_read(subject)?;
        Ok(self.stored_settings(subject))
    }

    pub(crate) fn stored_settings(&self, subject: &str) -> v1::SchemaSettings {
        self.state.settings.get(subject).cloned().unwrap_or_default()
    }

    pub fn settings_in_effect(&self, subject: &str) -> Result<v1::SchemaSettings, Refusal> {
        self.require_read(subject)?;
        Ok(self.inherit(self.stored_settings(subject)))
    }

    fn inherit(&self, mut own: v1::SchemaSettings) -> v1::SchemaSettings {
        let (compatibility, global) = (Compatibility::default().name().to_owned(), self.stored_settings(""));
        if global.mode == READONLY_OVERRIDE {
            own.mode.clear();
        }
        merged(
            merged(own, global),
            v1::SchemaSettings { compatibility, mode: READWRITE.to_owned(), normalize: None },
        )
    }

    /// `None` if the settings are already so.
    pub(crate) fn settings_record(&self, subject: &str, settings: v1::SchemaSettings) -> Option<Record> {
        let settings = Some(settings).filter(|it| *it != v1::SchemaSettings::default());
        (settings.as_ref() != self.state.settings.get(subject))
            .then(|| Record::Settings(subject.to_owned(), settings))
    }

    fn require_not_following(&self) -> Result<(), Refusal> {
        let why = "the schema registry follows another one: make the change there, or run `caudal migrate finish` first";
        if self.state.is_following() { Err(conflict(why.to_owned())) } else { Ok(()) }
    }

    pub(crate) fn require_writable(&self, subject: &str) -> Result<(), Refusal> {
        self.require_not_following()?;
        match self.inherit(self.stored_settings(subject)).mode.as_str() {
            mode @ (READONLY | READONLY_OVERRIDE) => Err(conflict(format!(
                "{} is in mode {mode}: set its mode to {READWRITE} first",
                scope(subject)
            ))),
            _ => Ok(()),
        }
    }

    pub fn configure(&self, request: &v1::ConfigureSchemasRequest) -> Decision<v1::ConfigureSchemasResponse> {
        let subject = request.subject.as_str();
        if !subject.is_empty() {
            check_subject(subject)?;
        }
        let old = self.stored_settings(subject);
        let new = checked(v1::SchemaSettings {
            compatibility: request.compatibility.clone().unwrap_or_else(|| old.compatibility.clone()),
            mode: request.mode.clone().unwrap_or_else(|| old.mode.clone()),
            normalize: request
                .normalize
                .or(old.normalize.filter(|_| request.compatibility.as_deref() != Some(""))),
        })?;
        let response = v1::ConfigureSchemasResponse { previous: Some(old.clone()) };
        let needed = self.to_change(Operation::AlterConfigs, subject);
        let right = needed.right();
        // KafkaJS sets the level after its first registration, with a producer's permissions.
        let sets_level = !subject.is_empty() && request.mode.is_none() && !new.compatibility.is_empty();
        let is_in_effect = sets_level && self.inherit(new.clone()) == self.inherit(old.clone());
        if is_in_effect && (!self.caller.may(right) || self.require_writable(subject).is_err()) {
            self.require_create(subject)?;
            return Ok((response, None));
        }
        self.caller.require(right)?;
        self.require_not_following()?;
        if (&new.compatibility, new.normalize) != (&old.compatibility, old.normalize) {
            self.require_writable(subject)?;
        }
        if new.mode == IMPORT && old.mode != IMPORT {
            self.require_admin()?;
            let mut affected =
                self.state.subjects.keys().filter(|name| subject.is_empty() || ***name == *subject);
            if !request.force && affected.any(|name| self.state.live_ids(name).next().is_some()) {
                return Err(conflict(format!(
                    "{} has schemas, so mode {IMPORT} requires force=true",
                    scope(subject)
                )));
            }
        }
        let description = format!(
            "configured {}: compatibility {:?}, mode {:?}, normalize {}",
            scope(subject),
            new.compatibility,
            new.mode,
            new.normalize()
        );
        let records = Vec::from_iter(self.settings_record(subject, new));
        Ok((response, self.change(records, self.counter(), description)?))
    }
}
