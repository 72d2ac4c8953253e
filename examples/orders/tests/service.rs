//! Run these with `caudal dev -- cargo test -p caudal-example-orders --test service`.

// Copies of the guides' examples; tests/dev/test_services.py compares them with the pages.
#[expect(dead_code, reason = "only the service's tests run, not its `main`")]
#[path = "guide/billing.rs"]
mod billing;
#[expect(dead_code, reason = "the fragments only have to compile")]
#[path = "guide/fragments.rs"]
mod fragments;

use std::cell::RefCell;
use std::process::Command;
use std::time::Duration;

use caudal_client::{Client, Profile};
use orders::{Error, SendError, Service, invoice};
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(120);

/// Sets up the service, and posts one order for each address, as the shop's webhook would.
async fn start(prefix: &str, emails: &[&str]) -> Result<(Client, Service), Error> {
    // Only `caudal dev` sets it, so the tests cannot reach a real cluster by accident.
    let url =
        std::env::var("CAUDAL_HTTP_URL").map_err(|_| "run the tests with `caudal dev -- cargo test …`")?;
    let client = Client::from_profile(Profile::from_env()?).request_timeout(PATIENCE).connect().await?;
    let service = Service::set_up(client.clone(), prefix).await?;
    let orders: Vec<_> = (1..)
        .zip(emails)
        .map(|(id, email)| format!(r#"{{"id": {id}, "email": "{email}", "cents": 1000}}"#))
        .collect();
    let url = format!("{url}/v1/topics/{}/records?key_field=id", service.name("orders"));
    let mut curl = Command::new("curl");
    curl.args([
        "-sS",
        "--fail-with-body",
        "-H",
        "Content-Type: application/x-ndjson",
        "--data-binary",
        &orders.join("\n"),
        &url,
    ]);
    let output = curl.output()?;
    assert!(output.status.success(), "{output:?}");
    Ok((client, service))
}

#[tokio::test]
async fn invoices_are_sent_or_retried_and_a_bad_address_becomes_a_dead_letter() -> Result<(), Error> {
    let (client, service) = start("mailing", &["ana@example.org", "nobody", "busy@example.org"]).await?;
    let (sent, mut is_busy) = (RefCell::new(Vec::new()), true);
    let deliver = service.deliver(|invoice| match &*invoice.email {
        "nobody" => Err(SendError::Permanent("no such mailbox".to_owned())),
        "busy@example.org" if std::mem::take(&mut is_busy) => {
            Err(SendError::Temporary("try later".to_owned()))
        }
        _ => {
            sent.borrow_mut().push((invoice.order, invoice.total_cents));
            Ok(())
        }
    });
    let finished = async {
        loop {
            let letters = client.admin().dead_letters(&service.name("mail"), 10).await?;
            if !letters.is_empty() && sent.borrow().len() == 2 {
                return Ok::<_, Error>(letters);
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    let letters = tokio::select! {
        letters = timeout(PATIENCE, finished) => letters??,
        outcome = async { tokio::try_join!(service.bill(invoice), deliver) } => panic!("the service has ended: {outcome:?}"),
    };
    assert_eq!(*sent.borrow(), [(1, 1210), (3, 1210)]);
    assert_eq!(
        (letters[0].record.key.as_deref(), letters[0].reason.as_deref()),
        (Some(&b"2"[..]), Some("no such mailbox"))
    );
    Ok(())
}

#[tokio::test]
async fn after_a_failing_handler_the_next_run_skips_no_order() -> Result<(), Error> {
    let (_, service) = start("failing", &["ana@example.org"; 1000]).await?;
    let mut seen = Vec::new();
    for fails_at in [3, 5] {
        let run = service.bill(|order| {
            seen.push(order.id);
            if order.id == fails_at { Err("the tax service is down".into()) } else { invoice(order) }
        });
        assert!(timeout(PATIENCE, run).await?.is_err());
    }
    assert_eq!(seen, [1, 2, 3, 3, 4, 5]);
    Ok(())
}
