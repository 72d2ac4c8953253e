//! An order service: turns orders into invoices exactly once, and sends the invoices as a worker of a queue.

use caudal_client::{Client, Control, ErrorKind, OutputRecord, QueueMessage, Record, SchemaDefinition};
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

    /// Writes and sends an invoice for each order, until `shutdown` completes or `bill` fails. The next run begins with the order
    /// that has failed. `send` settles its message: one that it rejects becomes a dead letter, and delays no other.
    pub async fn run(
        &self,
        bill: impl Fn(&Order) -> Result<Invoice, Error>,
        send: impl AsyncFn(Invoice, QueueMessage),
        shutdown: impl Future + Send + 'static,
    ) -> Result<(), Error> {
        let orders = self.client.schemas().for_topic_version(&self.name("orders"), SCHEMA_VERSION).await?;
        let invoices =
            self.client.schemas().for_topic_version(&self.name("invoices"), SCHEMA_VERSION).await?;
        let transform = async |order: Record| {
            let invoice = bill(&orders.decode(&order).await?)?;
            let output = OutputRecord::to(self.name("invoices")).key(invoice.order.to_string());
            Ok::<_, Error>([output.value(invoices.encode(&invoice)?)])
        };
        let deliver = async |message: QueueMessage| match invoices.decode(message.record()).await {
            Ok(invoice) => send(invoice, message).await,
            Err(error) if error.kind() == ErrorKind::Invalid => drop(message.reject_with(error)),
            Err(error) => drop(message.release_with(error)),
        };

        // Each instance needs its own transactional id.
        let id = format!("{}-{}", std::env::var("HOSTNAME").unwrap_or_default(), std::process::id());
        let processor = self.client.processor(self.name(&id)).group(self.name("billing"));
        let mut processor = processor.subscribe([self.name("orders")]).build().await?;
        let receiver = self.client.queue_receiver(self.name("mail")).build().await?;

        // When one half ends, for any reason, it stops the other.
        let (billing, mailing) = (processor.control(), receiver.control());
        billing.stop_when(shutdown);
        let (billed, mailed) = tokio::join!(
            then_stop(processor.run_async(transform), mailing),
            then_stop(receiver.handle_concurrently(16, deliver), billing),
        );
        let closed = processor.close().await.and(receiver.close().await);
        billed.and(mailed.and(closed).map_err(Into::into))
    }
}

async fn then_stop<T>(half: impl Future<Output = T>, other: Control) -> T {
    let outcome = half.await;
    other.stop();
    outcome
}
