//! Copies of the Rust programs in the guides, `client/examples/` and `examples/`. All must compile, and the two services run.
#![expect(dead_code, reason = "no test calls a `main` or a fragment")]

mod billing;
mod fragments;
mod mailer;
#[expect(unreachable_pub, reason = "the original is a library")]
mod orders;
mod processor;
mod queue_worker;
mod quickstart;
mod recommender;
mod worker;

use std::cell::RefCell;

use caudal_client::{Client, Error, NewRecord, QueueMessage, Start};
use caudal_harness::{Fixture, wait};
use caudal_tests::sdk;
use orders::{Invoice, Service};
use tokio::sync::oneshot;

async fn write(client: &Client, topic: &str, value: &str) -> Result<(), Error> {
    client.producer().build().await?.send(NewRecord::to(topic).value(value)).await?.await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_billing_service_adds_tax_and_skips_no_failed_order() -> Result<(), Error> {
    let broker = Fixture::new().topic("checkouts invalid charges").broker();
    let client = sdk::connect(&broker).await;
    write(&client, "checkouts", r#"{"id": 1, "cents": 1000}"#).await?;
    write(&client, "invalid", r#"{"id": 2}"#).await?;

    let mut output = client.consumer().build().await?;
    output.assign("charges", 0, Start::Start).await?;
    let record = tokio::select! {
        record = wait::done("the total is written", output.next()) => record?.unwrap(),
        result = billing::run(&client, "checkouts", "charges") => panic!("the service exited: {result:?}"),
    };
    assert_eq!(record.value.unwrap(), "1210");

    for _ in 0..2 {
        let error =
            wait::done("the service fails", billing::run(&client, "invalid", "charges")).await.unwrap_err();
        assert!(error.to_string().contains("cents"), "{error}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_order_service_sends_invoices_and_keeps_a_dead_letter() -> Result<(), orders::Error> {
    let broker = Fixture::new().broker();
    let client = sdk::connect(&broker).await;
    let service = Service::set_up(client.clone(), "shop").await?;
    for (id, email) in [(1, "ana@example.org"), (2, "nobody")] {
        let order = format!(r#"{{"id": {id}, "email": "{email}", "cents": 1000}}"#);
        broker.input(order).ok("produce shop.orders --encode");
    }

    let sent = RefCell::new(Vec::new());
    let send = async |invoice: Invoice, message: QueueMessage| {
        if invoice.email.contains('@') {
            sent.borrow_mut().push((invoice.order, invoice.total_cents));
            message.accept();
        } else {
            message.reject_with("no such mailbox");
        }
    };
    let (shut_down, shutdown) = oneshot::channel::<()>();
    let finished = async {
        let letters = wait::until_async("both invoices are handled", async || {
            let letters = client.admin().dead_letters("shop.mail", 10).await?;
            wait::that(letters, |letters| !letters.is_empty() && !sent.borrow().is_empty())
        })
        .await;
        drop(shut_down);
        Ok(letters)
    };
    let (letters, ()) = tokio::try_join!(finished, service.run(orders::invoice, send, shutdown))?;

    assert_eq!(sent.take(), [(1, 1210)]);
    assert_eq!(letters[0].record.key.as_deref(), Some(&b"2"[..]));
    assert_eq!(letters[0].reason.as_deref(), Some("no such mailbox"));
    Ok(())
}
