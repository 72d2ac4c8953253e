//! An order service: turns orders into invoices in a consumer group, and sends the invoices as a worker of a queue.

use caudal_client::{Client, ErrorKind, NewRecord, SchemaDefinition};
use serde::{Deserialize, Serialize};

/// Any error of the service.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// What the shop posts.
#[derive(Debug, Serialize, Deserialize)]
pub struct Order {
    /// The key of its record.
    pub id: i64,
    /// The customer's address.
    pub email: String,
    /// The price without tax.
    pub cents: i64,
}

/// What the customer gets.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Invoice {
    /// The id of the order.
    pub order: i64,
    /// The customer's address.
    pub email: String,
    /// The price with tax.
    pub total_cents: i64,
}

/// The version of both schemas. Records of later versions are read with its field names.
const SCHEMA_VERSION: i32 = 1;

const ORDER_SCHEMA: &str = r#"{"type": "record", "name": "Order", "fields": [
    {"name": "id", "type": "long"}, {"name": "email", "type": "string"}, {"name": "cents", "type": "long"}]}"#;

const INVOICE_SCHEMA: &str = r#"{"type": "record", "name": "Invoice", "fields": [
    {"name": "order", "type": "long"}, {"name": "email", "type": "string"}, {"name": "total_cents", "type": "long"}]}"#;

/// Adds 21 % of tax.
pub fn invoice(order: &Order) -> Result<Invoice, Error> {
    let total_cents = order.cents.saturating_mul(121) / 100;
    Ok(Invoice { order: order.id, email: order.email.clone(), total_cents })
}

/// Why an invoice was not sent.
#[derive(Debug)]
pub enum SendError {
    /// Another attempt may succeed.
    Temporary(String),
    /// It never will.
    Permanent(String),
}

/// The service. All its names begin with a prefix, so that tests can share a cluster.
#[derive(Debug, Clone)]
pub struct Service {
    client: Client,
    prefix: String,
}

impl Service {
    /// Creates the topics, the schemas and the queue, unless they exist.
    pub async fn set_up(client: Client, prefix: &str) -> Result<Service, Error> {
        let service = Service { client, prefix: prefix.to_owned() };
        let (admin, registry) = (service.client.admin(), service.client.schemas());
        for topic in ["orders", "invoices", "unsent"] {
            admin.new_topic(service.name(topic)).if_not_exists().create().await?;
        }
        for (subject, text) in [("orders-value", ORDER_SCHEMA), ("invoices-value", INVOICE_SCHEMA)] {
            let schema =
                SchemaDefinition { format: "AVRO".to_owned(), text: text.to_owned(), ..Default::default() };
            registry.register(&service.name(subject), &schema).await?;
        }
        let queue = admin.new_queue(service.name("mail")).topic(service.name("invoices"));
        match queue.setting("errors.deadletterqueue.topic.name", service.name("unsent")).create().await {
            Err(error) if error.kind() != ErrorKind::Exists => Err(error.into()),
            _ => Ok(service),
        }
    }

    /// The name of one of its topics, subjects, groups or queues.
    pub fn name(&self, name: &str) -> String {
        format!("{}.{name}", self.prefix)
    }

    /// Writes an invoice for each order, until `handle` or the cluster fails. The next run begins with the order that has failed.
    pub async fn bill(&self, mut handle: impl FnMut(&Order) -> Result<Invoice, Error>) -> Result<(), Error> {
        let (registry, topic) = (self.client.schemas(), self.name("invoices"));
        let orders = registry.for_topic_version(&self.name("orders"), SCHEMA_VERSION).await?;
        let invoices = registry.for_topic_version(&topic, SCHEMA_VERSION).await?;
        let producer = self.client.producer().build().await?;
        let mut consumer = self
            .client
            .consumer()
            .group(self.name("billing"))
            .subscribe([self.name("orders")])
            .build()
            .await?;
        let outcome = async {
            // Requesting the next record marks the previous one as processed, so its invoice must be acknowledged first.
            while let Some(record) = consumer.next().await? {
                let invoice = handle(&orders.decode(&record).await?)?;
                let (key, value) = (invoice.order.to_string(), invoices.encode(&invoice)?);
                producer.send(NewRecord::to(&topic).key(&key).value(&value)).await?.await?;
            }
            Ok(())
        };
        let outcome: Result<(), Error> = outcome.await;
        outcome.and(consumer.close().await.map_err(Into::into))
    }

    /// Sends each invoice. One that cannot be sent becomes a dead letter, and delays no other.
    pub async fn deliver(
        &self,
        mut send: impl FnMut(&Invoice) -> Result<(), SendError>,
    ) -> Result<(), Error> {
        let invoices =
            self.client.schemas().for_topic_version(&self.name("invoices"), SCHEMA_VERSION).await?;
        let receiver = self.client.queue_receiver(self.name("mail")).build().await?;
        loop {
            let message = receiver.next().await?;
            let outcome = match invoices.decode(message.record()).await {
                Ok(invoice) => send(&invoice),
                Err(error) if error.kind() == ErrorKind::Invalid => {
                    Err(SendError::Permanent(error.to_string()))
                }
                Err(error) => Err(SendError::Temporary(error.to_string())),
            };
            let confirmation = match outcome {
                Ok(()) => message.accept(),
                Err(SendError::Temporary(why)) => message.release_with(why),
                Err(SendError::Permanent(why)) => message.reject_with(why),
            };
            if let Err(error) = confirmation.await {
                eprintln!("an invoice may be sent again: {error}");
            }
        }
    }
}
