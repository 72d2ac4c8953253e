//! `DescribeUserScramCredentials` and `AlterUserScramCredentials`. The first password of a name creates its user; removing the
//! last one leaves the user and its rules.

use std::collections::{BTreeMap, BTreeSet};

use bytestring::ByteString;
use caudal_broker_api::RequestContext;
use caudal_broker_api::access::NewCredential;
use caudal_broker_api::admin::{scram_credential, scram_mechanism};
use caudal_broker_api::errors::{Failed, Refusal, invalid};
use caudal_kafka::messages::alter_user_scram_credentials::{self as alter, Upsertion};
use caudal_kafka::messages::describe_user_scram_credentials::{Credential, Request, Response, UserResult};
use caudal_kafka::{ErrorCode, RequestHeader};
use caudal_proto::scram::{Keys, Mechanism};
use caudal_proto::v1;

use super::outcome;
use crate::Kafka;

fn number(mechanism: Mechanism) -> i8 {
    match mechanism {
        Mechanism::Sha256 => 1,
        Mechanism::Sha512 => 2,
    }
}

pub(crate) async fn describe(kafka: &Kafka, _: &RequestHeader, request: Request) -> Response {
    let (access, error_code, error_message) = outcome(kafka.context.users_and_acls());
    let mut names: BTreeSet<ByteString> = request.users.into_iter().flatten().map(|user| user.name).collect();
    if names.is_empty() || error_code != ErrorCode::NONE {
        names = access
            .users()
            .filter(|user| !user.credentials.is_empty())
            .map(|user| (&*user.name).into())
            .collect();
    }
    let result = |user: ByteString| {
        let known = access.named(&user).into_iter().flat_map(|user| &user.credentials);
        let credential_infos: Vec<_> = known
            .map(|(mechanism, of)| Credential {
                mechanism: number(*mechanism),
                iterations: of.iterations.cast_signed(),
            })
            .collect();
        let error_message = credential_infos
            .is_empty()
            .then(|| ByteString::from_static("this user does not exist or has no password"));
        let error_code =
            if credential_infos.is_empty() { ErrorCode::RESOURCE_NOT_FOUND } else { ErrorCode::NONE };
        UserResult { user, error_code, error_message, credential_infos }
    };
    Response {
        error_code,
        error_message,
        results: names.into_iter().map(result).collect(),
        ..Response::default()
    }
}

/// A mechanism, and its new password or none.
type Change = (i8, Option<Upsertion>);

/// The changes of one user are made together or not at all.
pub(crate) async fn alter(kafka: &Kafka, _: &RequestHeader, request: alter::Request) -> alter::Response {
    let mut by_user: BTreeMap<ByteString, Vec<Change>> = BTreeMap::new();
    for deletion in request.deletions {
        by_user.entry(deletion.name).or_default().push((deletion.mechanism, None));
    }
    for new in request.upsertions {
        by_user.entry(new.name.clone()).or_default().push((new.mechanism, Some(new)));
    }
    let mut results = Vec::with_capacity(by_user.len());
    let is_allowed = kafka.context.users_and_acls().is_ok();
    for (user, changes) in by_user {
        if let Some((error_code, message)) = malformed(&changes).filter(|_| is_allowed) {
            results.push(alter::UserResult { user, error_code, error_message: Some(message.into()) });
            continue;
        }
        let ((), code, error_message) = outcome(alter_one(&kafka.context, user.to_string(), changes).await);
        let error_code =
            if code == ErrorCode::INVALID_REQUEST { ErrorCode::UNACCEPTABLE_CREDENTIAL } else { code };
        results.push(alter::UserResult { user, error_code, error_message });
        kafka.context.end_step().await;
    }
    alter::Response { results, ..Default::default() }
}

fn malformed(changes: &[Change]) -> Option<(ErrorCode, &'static str)> {
    let mechanisms: BTreeSet<i8> = changes.iter().map(|(mechanism, _)| *mechanism).collect();
    if !mechanisms.iter().all(|mechanism| Mechanism::ALL.map(number).contains(mechanism)) {
        return Some((ErrorCode::UNSUPPORTED_SASL_MECHANISM, "use SCRAM-SHA-256 or SCRAM-SHA-512"));
    }
    let message = "the request changes the same password more than once";
    (mechanisms.len() < changes.len()).then_some((ErrorCode::DUPLICATE_RESOURCE, message))
}

async fn alter_one(context: &RequestContext, name: String, changes: Vec<Change>) -> Result<(), Failed> {
    let is_new =
        context.users_and_acls()?.named(&name).is_err() && changes.iter().all(|(_, new)| new.is_some());
    let credentials = changes.into_iter().map(credential).collect::<Result<_, _>>()?;
    let change = Some(v1::UserChange { credentials, ..Default::default() });
    match is_new {
        true => context.create_user(v1::CreateUserRequest { name, change }).await.map(drop),
        false => context.alter_user(v1::AlterUserRequest { name, change }).await.map(drop),
    }
}

fn credential((mechanism, new): Change) -> Result<v1::ScramCredential, Refusal> {
    let known = Mechanism::ALL.into_iter().find(|known| number(*known) == mechanism);
    let mechanism = scram_mechanism(known.map_or("", Mechanism::name))?;
    let Some(new) = new else {
        return Ok(v1::ScramCredential { mechanism: mechanism.name().to_owned(), ..Default::default() });
    };
    if new.iterations <= 0 || new.salted_password.len() != mechanism.key_bytes() {
        return Err(invalid(
            "upsertions",
            format!("invalid salted password or iteration count for {}", mechanism.name()),
        ));
    }
    let keys = Keys::of_salted(mechanism, &new.salted_password);
    Ok(scram_credential(
        mechanism,
        NewCredential { salt: new.salt.to_vec(), iterations: new.iterations.unsigned_abs(), keys },
    ))
}
