//! `caudal security status`: asks every broker, also those without the key.

use caudal_client::administration::access::{BrokerSecurity, SaslPlaintext, ToleratedClient};
use caudal_client::{Client, ClientBuilder, Error};
use serde::Serialize;
use tokio::task::JoinSet;

use super::short;
use crate::access::{self, RuleDocument};
use crate::context::{Context, print};
use crate::counted::counted;
use crate::escape::escaped;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::show_duration;

#[derive(Serialize)]
struct Document {
    brokers: Vec<Broker>,
    problems: Vec<String>,
}

#[derive(Default, Serialize)]
struct Broker {
    node_id: i32,
    address: String,
    security: &'static str,
    authorities: Vec<String>,
    caller: Option<String>,
    plaintext_peers: u32,
    tolerated: Vec<Tolerated>,
    sasl_plaintext: Vec<String>,
    sasl_plaintext_mechanisms: Vec<String>,
    #[serde(skip)]
    problems: Vec<String>,
}

#[derive(Serialize)]
struct Tolerated {
    address: String,
    listener: String,
    plaintext: bool,
    user: Option<String>,
    missing: Option<RuleDocument>,
    seen_ms_ago: i64,
}

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let client = match context.connect().await {
        Ok(client) => client,
        Err(failure) => {
            Client::builder("").config(context.config.clone()).connect().await.map_err(|_| failure)?
        }
    };
    let mut asking = JoinSet::new();
    for (node_id, address) in client.admin().broker_addresses().await? {
        let mut config = context.config.clone();
        config.brokers = vec![address.clone()];
        let (own, plain) =
            (context.client.clone().config(config.clone()), Client::builder("").config(config));
        asking.spawn(async move { describe(ask(own, plain, &address).await, node_id, address) });
    }
    let mut brokers = asking.join_all().await;
    brokers.sort_by_key(|broker| broker.node_id);
    let document = Document { problems: problems(&brokers), brokers };
    if context.json {
        context.print_json(&document)?;
    } else {
        show(context, &document)?;
    }
    match document.problems.len() {
        0 => Ok(()),
        count => Err(Failure::refused(format!("{} found", counted(count as u64, "problem")))),
    }
}

type Security = (BrokerSecurity, SaslPlaintext);

/// Anybody can forge an answer without TLS. So it is believed only if it says that the broker is not secured.
async fn ask(own: ClientBuilder, plain: ClientBuilder, address: &str) -> Result<Security, Error> {
    let error = match own.connect().await {
        Ok(client) => {
            let (admin, address) = (client.admin(), Some(address));
            return Ok((
                admin.describe_security(address).await?,
                admin.describe_sasl_plaintext(address).await?,
            ));
        }
        Err(error) => error,
    };
    let Ok(client) = plain.connect().await else { return Err(error) };
    match client.admin().describe_security(Some(address)).await {
        Ok(answer) if answer.authorities.is_empty() => Ok((answer, SaslPlaintext::default())),
        _ => Err(error),
    }
}

fn describe(answer: Result<Security, Error>, node_id: i32, address: String) -> Broker {
    let mut broker = Broker { node_id, address, ..Broker::default() };
    let (security, problem) = match answer {
        Err(error) => ("unknown", format!("cannot be queried: {error}")),
        Ok((answer, _)) if answer.authorities.is_empty() => {
            ("off", "has no cluster key: copy cluster.key to its host, and restart it".to_owned())
        }
        Ok((BrokerSecurity { authorities, required, plaintext_peers, tolerated, caller, .. }, sasl)) => {
            (broker.sasl_plaintext, broker.sasl_plaintext_mechanisms) = (sasl.addresses, sasl.mechanisms);
            if plaintext_peers > 0 {
                broker.problems.push(format!(
                    "has {} to other brokers without TLS",
                    counted(plaintext_peers.into(), "connection")
                ));
            }
            let tolerated =
                tolerated.into_iter().map(|client| tolerate(client, &mut broker.problems)).collect();
            let security = if required { "required" } else { "optional" };
            return Broker { security, authorities, caller, plaintext_peers, tolerated, ..broker };
        }
    };
    Broker { security, problems: vec![problem], ..broker }
}

fn tolerate(client: ToleratedClient, problems: &mut Vec<String>) -> Tolerated {
    let ToleratedClient { address, listener, plaintext, user, missing, seen_ago, .. } = client;
    let lacks = match &missing {
        _ if plaintext => "TLS".to_owned(),
        Some(rule) if user.is_some() => format!("permission; to grant it, run: {}", access::command(rule)),
        _ => "authentication".to_owned(),
    };
    let seen_ms_ago = i64::try_from(seen_ago.as_millis()).unwrap_or(i64::MAX);
    problems
        .push(format!("served {address} ({listener}, {} ago) without {lacks}", show_duration(seen_ms_ago)));
    Tolerated { address, listener, plaintext, user, missing: missing.map(RuleDocument::from), seen_ms_ago }
}

fn problems(brokers: &[Broker]) -> Vec<String> {
    let mut problems = Vec::new();
    let first = brokers.iter().find(|broker| !broker.authorities.is_empty());
    for broker in brokers {
        let node = broker.node_id;
        problems.extend(broker.problems.iter().map(|problem| format!("node {node} {problem}")));
        if let Some(first) =
            first.filter(|first| !broker.authorities.is_empty() && first.authorities != broker.authorities)
        {
            problems.push(format!(
                "node {node} has a different key file from node {}: copy the newer one to every host",
                first.node_id
            ));
        }
    }
    problems
}

fn show(context: &Context, Document { brokers, problems }: &Document) -> Result<(), Failure> {
    let mut table = Table::new(&["node", "address", "security", "keys", "caller"]);
    for broker in brokers {
        let keys =
            broker.authorities.iter().map(|hash| short(hash)).reduce(|all, next| format!("{all},{next}"));
        let [keys, caller] = [keys, broker.caller.clone()].map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
        table.row([
            broker.node_id.to_string(),
            broker.address.clone(),
            broker.security.to_owned(),
            keys,
            caller,
        ]);
    }
    context.print_table(&table)?;
    for broker in brokers.iter().filter(|broker| !broker.sasl_plaintext.is_empty()) {
        let exposed = match broker.sasl_plaintext_mechanisms.join(" and ") {
            mechanisms if mechanisms.is_empty() => "records are".to_owned(),
            mechanisms => format!("records and the credentials of {mechanisms} are"),
        };
        let (node, addresses) = (broker.node_id, broker.sasl_plaintext.join(", "));
        let line = format!("node {node} accepts SASL_PLAINTEXT at {addresses}: {exposed} not encrypted");
        print((escaped(&line) + "\n").as_bytes())?;
    }
    if !problems.is_empty() {
        return print(
            problems.iter().fold("\n".to_owned(), |all, problem| all + &escaped(problem) + "\n").as_bytes(),
        );
    }
    if brokers.iter().any(|broker| broker.security == "optional") {
        context.note("security is still optional, but no client has relied on that in the last ten minutes: restart the brokers without security.require=false");
    }
    if let Some([signs, _, ..]) = brokers.first().map(|broker| &broker.authorities[..]) {
        context.note(&format!("all brokers have these keys and sign with {}: you can promote another key, or drop one that no client needs", short(signs)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_must_have_the_same_keys_in_the_same_order() {
        let broker = |(node_id, keys): (i32, &str)| Broker {
            node_id,
            authorities: keys.chars().map(String::from).collect(),
            ..Broker::default()
        };
        let found = problems(&[(1, ""), (2, "ab"), (3, "ab"), (4, "ba"), (5, "a")].map(broker));
        let found: Vec<_> = found.iter().filter_map(|problem| problem.split(':').next()).collect();
        assert_eq!(
            found,
            ["node 4 has a different key file from node 2", "node 5 has a different key file from node 2"]
        );
    }
}
