//! Runs the order service on the cluster that `CAUDAL_BROKERS` or `CAUDAL_PROFILE` names.

use caudal_client::{Client, Profile};
use orders::{Error, Invoice, SendError, Service, invoice};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let client = Client::from_profile(Profile::from_env()?).connect().await?;
    let service = Service::set_up(client, "shop").await?;
    eprintln!("ready");
    tokio::try_join!(service.bill(invoice), service.deliver(print)).map(drop)
}

/// A real service would call its mail server here.
fn print(invoice: &Invoice) -> Result<(), SendError> {
    if !invoice.email.contains('@') {
        return Err(SendError::Permanent(format!("{:?} is not an email address", invoice.email)));
    }
    eprintln!("{invoice:?}");
    Ok(())
}
