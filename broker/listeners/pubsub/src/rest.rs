//! The REST API: converts a request to the Protobuf message of its gRPC method, and the response back to JSON.

mod from_json;
mod routes;
mod schema;
mod to_json;

use std::time::Duration;

use caudal_broker_api::RequestContext;
use caudal_broker_api::errors::check_count;
use caudal_broker_api::listener::{RestCall, RestHandler};
use serde_json::{Map, Value};
use tonic::Status;
use tonic::codegen::http::request::Parts;

use self::routes::Route;
use crate::dispatch;
use crate::limits::{ACK_IDS_MAX, JSON_INLINE_BYTES_MAX};
use crate::push::Push;
use crate::status::{failed, invalid};

pub(crate) fn call(push: Push, head: &Parts) -> Option<RestCall> {
    let route = Route::of(head)?;
    let path = route.method.clone();
    let serve: RestHandler = Box::new(move |context, json| Box::pin(serve(context, push, route, json)));
    Some(RestCall { path, serve })
}

async fn serve(context: RequestContext, push: Push, route: Route, json: Vec<u8>) -> Result<Vec<u8>, Status> {
    let path = route.method.clone();
    let (Some(method), Some(limits)) = (schema::method(&path), dispatch::method(&path)) else {
        return Err(dispatch::unsupported(&path));
    };
    let request =
        convert(&context, json, Box::new(move |json| request(method.input_type(), route, json))).await?;
    check_count("request size in bytes", request.len(), limits.request_bytes_max).map_err(failed)?;
    let reply = dispatch::unary(&context, &push, &path, Duration::MAX, ACK_IDS_MAX, request.into()).await?;
    convert(&context, reply.into_bytes(), Box::new(move |bytes| response(method.output_type(), bytes))).await
}

type Conversion = Box<dyn FnOnce(&[u8]) -> Result<Vec<u8>, Status> + Send>;

async fn convert(
    context: &RequestContext,
    input: Vec<u8>,
    conversion: Conversion,
) -> Result<Vec<u8>, Status> {
    match input.len() <= JSON_INLINE_BYTES_MAX {
        true => conversion(&input),
        false => context.offload(move || conversion(&input)).await.map_err(failed)?,
    }
}

/// Combines the body, the query and the path. The path has precedence: Terraform's bodies have only the last part of a name.
fn request(type_name: &str, route: Route, json: &[u8]) -> Result<Vec<u8>, Status> {
    let mut fields = from_json::parse(json)?;
    // Other parameters, such as alt and prettyPrint, are common to Google's APIs.
    let parameters = form_urlencoded::parse(route.query.as_bytes()).into_owned();
    fields.extend(
        parameters
            .filter(|(name, _)| schema::field(type_name, name).is_some())
            .map(|(name, value)| (name, Value::from(value))),
    );
    let (object, name) = match route.field.split_once('.') {
        Some((outer, name)) => {
            let object = fields.entry(outer).or_insert_with(|| Map::new().into()).as_object_mut();
            (object.ok_or_else(|| invalid(outer, "expected an object"))?, name)
        }
        None => (&mut fields, route.field),
    };
    object.insert(name.to_owned(), route.resource.into());
    from_json::message(type_name, &fields)
}

fn response(type_name: &str, message: &[u8]) -> Result<Vec<u8>, Status> {
    let json = to_json::message(type_name, message);
    let json = json.ok_or_else(|| Status::internal("cannot convert the response to JSON"))?;
    Ok(format!("{json}\n").into_bytes())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use prost::Message;

    use super::*;
    use crate::{fields, wire};

    const SUBSCRIPTION: &str = ".google.pubsub.v1.Subscription";

    fn read<M: Message + Default>(type_name: &str, json: &[u8]) -> Result<M, Status> {
        Ok(M::decode(&from_json::message(type_name, &from_json::parse(json)?)?[..]).unwrap())
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn messages_survive_json(data in any::<Vec<u8>>(), key in ".{0,3}", text in ".{0,3}", ms in 0..1_i64 << 47, number in any::<i32>()) {
            let (labels, publish_time) = ([(key, text)], Some(fields::timestamp(ms)));
            let message = wire::PubsubMessage { data: data.into(), attributes: labels.clone().into(), publish_time, ..Default::default() };
            let publish = wire::PublishRequest { messages: vec![message; 2], ..Default::default() };
            let name = ".google.pubsub.v1.PublishRequest";
            let json = response(name, &publish.encode_to_vec()).unwrap();
            prop_assert_eq!(read::<wire::PublishRequest>(name, &json).unwrap(), publish);
            let subscription = wire::Subscription {
                labels: labels.into(),
                ack_deadline_seconds: number,
                detached: number > 0,
                expiration_policy: Some(wire::ExpirationPolicy { ttl: Some(fields::duration(ms)) }),
                ..Default::default()
            };
            let json = response(SUBSCRIPTION, &subscription.encode_to_vec()).unwrap();
            prop_assert_eq!(read::<wire::Subscription>(SUBSCRIPTION, &json).unwrap(), subscription);
        }

        #[test]
        fn any_value_becomes_a_valid_message_or_an_error_that_names_its_field(
            at in 0..schema::fields(SUBSCRIPTION).len(),
            value in r#"null|true|-?[1-9][0-9]{0,20}|1e99|"-?[0-9é]{0,20}\.?[0-9]{0,12}s?"|\[(null|1|\{\})?\]|\{\}"#,
        ) {
            let name = schema::fields(SUBSCRIPTION)[at].name();
            let json = format!(r#"{{"{name}": {value}}}"#);
            if let Err(status) = read::<wire::Subscription>(SUBSCRIPTION, json.as_bytes()) {
                prop_assert!(status.message().contains(name), "{}", status);
            }
        }
    }
}
