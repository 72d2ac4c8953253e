//! Produces one record: a new one, or a copy of an existing one.

mod draft;
mod encoding;

use caudal_broker_api::access::{Operation, Right};
use caudal_broker_api::topics::{Topic, partition_id, topic_id_bytes};
use caudal_proto::v1::{self, Reason};
use maud::{Markup, html};

use self::draft::{Draft, Fields};
use self::encoding::Schemas;
use super::{Change, Command, Effect, Target, only};
use crate::call::Call;
use crate::encoded::ENCODINGS;
use crate::limits::WRITE_PATIENCE;
use crate::pages::records::single;
use crate::reply::{Failure, Outcome};
use crate::url::Parameters;
use crate::view::text::count;
use crate::view::widgets::{Tone, message};

const UNKNOWN_OUTCOME: &str =
    "the record was not acknowledged, but may have been written: check the topic before you send it again";

pub(crate) async fn handle(call: &Call) -> Outcome {
    let target = Target::find(call, Operation::Write)?;
    let schemas = Schemas::find(&target).await;
    let fields = if !call.is_post && call.parameters.get("offset").is_some() {
        copy_form(call, &target, &schemas).await?
    } else {
        form(&call.parameters, &target, &schemas, &schemas.initial())
    };
    let change =
        Change { is_harmless: true, ..Change::of_topic(call, "Produce record", "/produce", Some(fields)) };
    change.respond(|validate_only| run(call, &target, &schemas, validate_only)).await
}

/// The form for a copy of the record that the parameters name.
async fn copy_form(call: &Call, target: &Target, schemas: &Schemas) -> Result<Markup, Failure> {
    let ((partition, record), decoded) = single::find_decoded(call).await?;
    let (json, warnings) = schemas.editable(call, &record, decoded).await?;
    let initial = Fields::of(&record, json)?;

    // The parameter `partition` locates the original. In the form it would keep the copy there, even with another key.
    let fields = form(&Parameters::default(), target, schemas, &initial);
    let of_key = self::partition(&target.topic, record.key.as_deref(), None)?;
    let moved = of_key.filter(|of_key| *of_key != partition).map(|of_key| {
        format!("the original is in partition {partition}, but its key sends the copy to partition {of_key} unless you enter another")
    });
    Ok(html! { @for warning in warnings.iter().chain(&moved) { (message(Tone::Warning, warning)) } (fields) })
}

fn form(submitted: &Parameters, target: &Target, schemas: &Schemas, initial: &Fields) -> Markup {
    let (labels, pin) = (schemas.labels(), schemas.pin());
    let [key_formats, value_formats] = labels.each_ref().map(|label| {
        label.iter().map(|label| (encoding::FORMAT, label.as_str())).chain(ENCODINGS).collect::<Vec<_>>()
    });
    let field = |name, label| submitted.field(name, label);
    html! {
        input type="hidden" name=(target.pin.0) value=(target.pin.1);
        input type="hidden" name=(pin.0) value=(pin.1);
        div.row.encoded {
            (field("key", "Key").initial(&initial.key).placeholder("None").input())
            (field("key_format", "Key format").initial(initial.key_format).select(&key_formats))
        }
        div.row.encoded {
            (field("value", "Value").initial(&initial.value).placeholder("{\"id\": 1}").lines(10))
            (field("value_format", "Value format").initial(initial.value_format)
                .select(&[value_formats.as_slice(), &[("null", "Null (tombstone)")]].concat()))
        }
        div.row.encoded {
            (field("headers", "Headers").initial(&initial.headers).placeholder("trace-id=4bf92f35")
                .hint("One name=value per line.").lines(2))
            (field("headers_format", "Headers format").initial(initial.headers_format).select(&ENCODINGS))
        }
        (field("partition", "Partition").placeholder("By key")
            .hint("By default, the partition that the topic's key.partitioner chooses for the key.").input())
    }
}

async fn run(
    call: &Call,
    target: &Target,
    schemas: &Schemas,
    validate_only: bool,
) -> Result<Effect, Failure> {
    let (draft, partitions) = (Draft::parse(&call.parameters)?, target.topic.partition_count());
    let chosen: Option<i32> = call.parameters.number("partition", "partition")?;
    let command = schemas.options(call, Command::new("produce").option_if("--partition", chosen));
    let command = draft.command(&call.topic, command);
    let (draft, details) = schemas.encode(call, draft).await?;
    if draft.0.key.is_none() && target.topic.config.compacts {
        return Err(Failure::invalid(format!(
            "topic {} is compacted, so the record needs a key",
            call.topic
        )));
    }

    let keyed = partition(&target.topic, draft.0.key.as_deref(), chosen)?;
    if validate_only {
        partition_id(&target.topic, keyed.or(Some(0)))?;
        let place = keyed.map_or("any partition".to_owned(), |partition| format!("partition {partition}"));
        let will = format!(
            "This produces one record to {place} of topic {}.{}",
            call.topic,
            consequence(&target.topic, &draft.0)
        );
        let pinned = [target.pin.clone()]
            .into_iter()
            .chain(encoding::is_chosen(call).contains(&true).then(|| schemas.pin()));
        return Ok(Effect { pinned: pinned.collect(), details, ..Effect::new(will, String::new(), command) });
    }
    let item = v1::ProduceItem {
        topic: Some(v1::TopicRef { topic: Some(v1::topic_ref::Topic::Id(topic_id_bytes(target.topic.id))) }),
        // Without a key, the time serves as a random number.
        partition: keyed.or(Some(call.now_ms().rem_euclid(partitions.into()) as i32)),
        data: Some(v1::produce_item::Data::Records(v1::PlainRecords { records: vec![draft.0] })),
    };
    let request = v1::ProduceRequest { acks: v1::Acks::All.into(), items: vec![item] };
    let results = call.context.relay_produce(request, WRITE_PATIENCE).await?.results;
    let receipt = match only(results.into_iter().filter_map(|result| result.result).collect())? {
        v1::produce_result::Result::Receipt(receipt) => receipt,
        v1::produce_result::Result::Error(mut error) => {
            if error.reason() == Reason::UnknownOutcome {
                error.message = UNKNOWN_OUTCOME.to_owned();
            }
            return Err(error.into());
        }
    };
    let did = format!(
        "Produced the record to partition {} at offset {}.",
        receipt.partition,
        count(receipt.base_offset)
    );
    let url = |page| call.options.topic_url(&call.topic, page);
    let record = call.options.record_url(&call.topic, "/record", receipt.partition, receipt.base_offset);
    let mut next = vec![("Produce another", url("/produce")), ("Open topic", url(""))];
    if call.offers(Right::topic(Operation::Read, &call.topic)) {
        next.insert(0, ("Open record", record));
    }
    Ok(Effect { next, details, ..Effect::new(String::new(), did, command) })
}

/// What the preview says about a value that is easily overlooked, with a leading space.
fn consequence(topic: &Topic, record: &v1::Record) -> &'static str {
    match (record.value.as_deref(), topic.config.compacts) {
        (None, true) => " It is a tombstone, which deletes its key.",
        (Some([]), true) => " Its value is empty, and replaces the current value of its key.",
        (Some([]), false) => " Its value is empty.",
        _ => "",
    }
}

/// The chosen partition, or else that of the key. The broker has no dry run for records, so its rule for indexed topics is repeated.
fn partition(topic: &Topic, key: Option<&[u8]>, chosen: Option<i32>) -> Result<Option<i32>, Failure> {
    let of_key = key.map(|key| topic.config.partitioner.partition(key, topic.partition_count()));
    match (chosen, of_key) {
        (Some(chosen), Some(of_key)) if topic.config.has_key_index && chosen != of_key => {
            Err(Failure::invalid(format!(
                "the key belongs in partition {of_key}, not {chosen}, and topic {} has key.index=true: leave the partition empty",
                topic.name
            )))
        }
        _ => Ok(chosen.or(of_key)),
    }
}
