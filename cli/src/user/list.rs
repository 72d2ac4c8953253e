//! `caudal user list`, and how the other commands show a user.

use caudal_client::administration::access::{Quota, User, UserKey};
use serde_json::{Value, json};

use crate::context::Context;
use crate::failure::Failure;
use crate::table::Table;
use crate::values::{show_size, show_time};

pub(super) async fn run(context: &Context) -> Result<(), Failure> {
    let admin = context.connect().await?.admin();
    let users = admin.list_users().await?;
    if context.json {
        return context.print_json(&json!({"users": users.iter().map(document).collect::<Vec<_>>()}));
    }
    context.print_table(&table(&users, &admin.list_user_keys().await?))
}

pub(super) fn show_one(context: &Context, user: User) -> Result<(), Failure> {
    if context.json {
        return context.print_json(&json!({"user": document(&user)}));
    }
    context.print_table(&table(&[user], &[]))
}

pub(super) fn document(user: &User) -> Value {
    json!({
        "name": user.name,
        "id": user.id,
        "admin": user.admin,
        "mechanisms": user.mechanisms,
        "old_password_until_ms": user.old_password_until_ms,
        "certificate_subjects": user.certificate_subjects,
        "oidc_subjects": user.oidc_subjects,
        "produce_quota": limit(user, Quota::ProduceBytes),
        "fetch_quota": limit(user, Quota::FetchBytes),
        "request_quota": limit(user, Quota::Requests),
        "connection_quota": limit(user, Quota::Connections),
    })
}

pub(super) fn old_password(user: &User) -> Option<String> {
    user.old_password_until_ms.map(|until| format!("the old password is valid until {}", show_time(until)))
}

fn limit(user: &User, wanted: Quota) -> Option<u64> {
    user.quotas.iter().find(|(quota, _)| *quota == wanted).map(|(_, limit)| *limit)
}

/// `keys` are sorted by user.
fn table(users: &[User], keys: &[UserKey]) -> Table {
    let mut table =
        Table::new(&["user", "admin", "produce/s", "fetch/s", "requests/s", "connections", "credentials"])
            .right(&[2, 3, 4, 5]);
    for user in users {
        let keys = keys[keys.partition_point(|key| key.user < user.name)..].iter();
        let logins = (!user.mechanisms.is_empty())
            .then(|| "password".to_owned())
            .into_iter()
            .chain(old_password(user))
            .chain(keys.take_while(|key| key.user == user.name).map(|key| format!("{} key", key.kind)))
            .chain(user.certificate_subjects.iter().map(|subject| format!("certificate {subject}")))
            .chain(user.oidc_subjects.iter().map(|subject| format!("token {subject}")));
        let cells = [
            Some(user.name.clone()),
            Some(if user.admin { "yes" } else { "no" }.to_owned()),
            limit(user, Quota::ProduceBytes).map(show_size),
            limit(user, Quota::FetchBytes).map(show_size),
            limit(user, Quota::Requests).map(|limit| limit.to_string()),
            limit(user, Quota::Connections).map(|limit| limit.to_string()),
            logins.reduce(|all, next| format!("{all}; {next}")),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    table
}
