//! Open transactions.

use caudal_broker_api::access::{Operation, Right};
use caudal_display::duration::show_duration;
use caudal_proto::v1::{self, TransactionState};
use maud::{Markup, html};

use crate::call::Call;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, numeric, table, text};
use crate::view::text::{known, partition_list, rounded};
use crate::view::widgets::{Tone, badge, card, empty, figures, incomplete, name_link};

pub(crate) async fn list(call: &Call) -> Outcome {
    let paging = Paging::parse(&call.parameters)?;
    let request = v1::ListTransactionsRequest { unfinished_only: true, local_only: false };
    let mut listed = call.context.list_transactions(request).await?;
    listed.transactions.sort_by_key(|transaction| transaction.started_ms);
    let rows = paging.of(&listed.transactions).map(|transaction| {
        let id = &transaction.transactional_id;
        [
            name_link(id, call.options.transaction_url(id, "")),
            state(transaction.state()),
            open_for(call, transaction),
            html! { (timeout(transaction)) },
            html! { "Broker " (transaction.coordinator) },
        ]
    });
    let columns = [
        text("Transactional id"),
        text("State"),
        numeric("Open for"),
        numeric("Timeout").wide(),
        numeric("Coordinator").wide(),
    ];
    let body = html! {
        (incomplete("transactions", &listed.errors))
        @if listed.transactions.is_empty() && !listed.errors.is_empty() {
            (empty("The open transactions are unknown", html! {}))
        } @else if listed.transactions.is_empty() {
            (empty("No open transactions", html! {
                p { "Consumers of committed records cannot read past an open transaction, so look here if a group is stuck." }
                a.button href=(call.options.url("/groups").with("sort", "lag")) { "Show groups by lag" }
            }))
        } @else {
            div.card {
                header { h2 { "Open transactions" } span.hint { "Consumers of committed records cannot read past them." } }
                (table("Open transactions", columns, rows))
                (paging.links(listed.transactions.len(), &call.options.url("/transactions")))
            }
        }
    };
    Ok(Page { refreshes: true, ..Page::new(Section::Transactions, "Transactions", body) }.into())
}

pub(crate) async fn single(call: &Call) -> Outcome {
    let id = call.parameters.text("id");
    let transaction = call
        .context
        .describe_at_coordinator(v1::DescribeTransactionRequest { transactional_id: id.to_owned() })
        .await?;
    let may_abort =
        transaction.state() == TransactionState::Ongoing && call.offers(Right::cluster(Operation::Alter));
    let page = Page {
        parents: vec![("Transactions".to_owned(), call.options.url("/transactions"))],
        badges: state(transaction.state()),
        actions: html! { @if may_abort { a.button.danger href=(call.options.transaction_url(id, "/abort")) { "Abort transaction" } } },
        refreshes: true,
        ..Page::new(Section::Transactions, id, details(call, &transaction))
    };
    Ok(page.into())
}

pub(crate) fn details(call: &Call, transaction: &v1::TransactionDescription) -> Markup {
    let producer = transaction.producer.unwrap_or_default();
    html! {
        (figures(&[
            ("Open for", &open_for(call, transaction)),
            ("Timeout", &timeout(transaction)),
            ("Producer id", &producer.producer_id),
            ("Epoch", &producer.epoch),
            ("Coordinator", &format!("Broker {}", transaction.coordinator)),
        ]))
        (card("Partitions in the transaction", html! {}, html! { div.padded { (partition_list(&transaction.partitions)) } }))
    }
}

fn open_for(call: &Call, transaction: &v1::TransactionDescription) -> Markup {
    known(transaction.started_ms.map(|ms| show_duration((call.now_ms() - ms).max(0))))
}

fn timeout(transaction: &v1::TransactionDescription) -> String {
    rounded(&show_duration(transaction.timeout_ms.into()))
}

fn state(state: TransactionState) -> Markup {
    match state {
        TransactionState::Ongoing => badge(Tone::Warning, "Ongoing"),
        TransactionState::PrepareCommit => badge(Tone::Neutral, "Committing"),
        TransactionState::PrepareAbort => badge(Tone::Neutral, "Aborting"),
        TransactionState::CompleteCommit => badge(Tone::Good, "Committed"),
        TransactionState::CompleteAbort => badge(Tone::Neutral, "Aborted"),
        TransactionState::Empty | TransactionState::Unspecified => badge(Tone::Neutral, "Empty"),
    }
}
