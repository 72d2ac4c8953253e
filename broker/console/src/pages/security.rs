//! Users and ACLs. The console only shows them.

use caudal_broker_api::RequestContext;
use caudal_broker_api::access::{Needs, Operation, ResourceType, Right};
use caudal_broker_api::errors::{AccessRefusal, Refusal};
use caudal_proto::v1;
use maud::{Markup, html};

use super::audit;
use crate::call::Call;
use crate::reply::{Failure, Outcome, Reply};
use crate::view::layout::{Page, Section};
use crate::view::table::{Paging, filter, numeric, table, text};
use crate::view::text::{byte_rate, count, plural, rounded, visible};
use crate::view::widgets::{Tone, badge, command, empty, name_link, tabs};

/// The labels and paths of the tabs that the user may open.
pub(crate) fn permitted_tabs(context: &RequestContext) -> impl Iterator<Item = (&'static str, &'static str)> {
    let may_list =
        context.needing(Needs::Access(Operation::Describe)).may(Right::cluster(Operation::Describe));
    let may_audit = context.may(Right::topic(Operation::Read, audit::TOPIC));
    let all =
        [(may_list, "Users", "/users"), (may_list, "ACLs", "/acls"), (may_audit, "Audit log", "/audit")];
    all.into_iter().filter_map(|(is_permitted, label, path)| is_permitted.then_some((label, path)))
}

pub(super) fn page(call: &Call, tab: &str, content: Markup) -> Page {
    let pages: Vec<_> =
        permitted_tabs(&call.context).map(|(label, path)| (label, call.options.url(path))).collect();
    let body = html! { @if !pages.is_empty() { (tabs("Security", tab, &pages)) } (content) };
    Page::new(Section::Security, "Security", body)
}

fn context(call: &Call) -> RequestContext {
    call.context.needing(Needs::Access(Operation::Describe))
}

/// An error page that keeps the tabs, which require different permissions.
pub(super) fn failed(call: &Call, tab: &str, failure: Failure) -> Reply {
    let error = failure.into_page(&call.options);
    Page { status: error.status, ..page(call, tab, error.body) }.into()
}

pub(super) fn disabled() -> Markup {
    let next = html! {
        p { "Every client that reaches this broker may do everything. A cluster key enables TLS, logins, ACLs and the audit log." }
        (command("caudal security init"))
    };
    empty("Security is disabled", next)
}

fn rejected(call: &Call, tab: &str, refusal: Refusal) -> Outcome {
    Ok(match refusal {
        Refusal::Access(AccessRefusal::SecurityDisabled) => page(call, tab, disabled()).into(),
        other => failed(call, tab, other.into()),
    })
}

pub(crate) async fn users(call: &Call) -> Outcome {
    let (paging, wanted) =
        (Paging::parse(&call.parameters)?, call.parameters.text("q").trim().to_lowercase());
    let mut users = match context(call).list_users() {
        Ok(listed) => listed.users,
        Err(refusal) => return rejected(call, "Users", refusal),
    };
    if users.is_empty() {
        let next = html! { p { "Create a user for each person and application." } (command("caudal user create alice --admin")) };
        return Ok(page(call, "Users", empty("No users yet", next)).into());
    }
    users.retain(|user| user.name.to_lowercase().contains(&wanted));
    let rows = paging.of(&users).map(|user| {
        [
            name_link(&user.name, call.options.url("/acls").with("user", &user.name)),
            if user.admin {
                badge(Tone::Neutral, "Admin")
            } else {
                html! { span.faint { "Limited by ACLs" } }
            },
            html! {
                @for mechanism in &user.mechanisms { span.tag { (mechanism) } " " }
                @for subject in &user.certificate_subjects { span.tag { "mTLS " (visible(subject)) } " " }
                @for subject in &user.oidc_subjects { span.tag { "OIDC " (visible(subject)) } " " }
            },
            quotas(user.quotas.unwrap_or_default()),
        ]
    });
    let list = call.options.url("/users");
    let content = html! {
        div.card {
            header { (filter("Filter users", list.clone(), &call.parameters)) span.hint { (plural(users.len(), "user")) } }
            (table("Users", [text("User"), text("Role"), text("Authentication").wide(), text("Quotas").wide()], rows))
            (paging.links(users.len(), &list.with("q", &wanted)))
        }
        p.hint { "Manage users with " code { "caudal user" } "." }
    };
    Ok(page(call, "Users", content).into())
}

fn quotas(quotas: v1::Quotas) -> Markup {
    let rate = |bytes: u64| rounded(&byte_rate(bytes as f64));
    let all = [
        (quotas.produce_bytes_per_second, format!("produce {}", rate(quotas.produce_bytes_per_second))),
        (quotas.fetch_bytes_per_second, format!("fetch {}", rate(quotas.fetch_bytes_per_second))),
        (quotas.requests_per_second, format!("{} requests/s", count(quotas.requests_per_second))),
        (quotas.connections, plural(quotas.connections, "connection")),
    ];
    let set: Vec<_> = all.into_iter().filter(|(limit, _)| *limit > 0).map(|(_, text)| text).collect();
    html! { @if set.is_empty() { span.faint { "Unlimited" } } @else { (set.join(", ")) } }
}

pub(crate) async fn acls(call: &Call) -> Outcome {
    let (paging, user) = (Paging::parse(&call.parameters)?, call.parameters.text("user"));
    let mut rules = match context(call).list_rules(user) {
        Ok(listed) => listed.rules,
        Err(refusal) => return rejected(call, "ACLs", refusal),
    };
    if rules.is_empty() {
        let next = html! {
            p { "Admins may do everything. Other users may do only what an ACL allows." }
            (command("caudal access allow alice consume 'orders-*' --group billing"))
        };
        let title =
            if user.is_empty() { "No ACLs yet".to_owned() } else { format!("No ACLs apply to {user}") };
        return Ok(page(call, "ACLs", empty(&title, next)).into());
    }
    let wanted = call.parameters.text("q").trim().to_lowercase();
    rules.retain(|rule| {
        rule.user.to_lowercase().contains(&wanted) || rule.name.to_lowercase().contains(&wanted)
    });
    let list = call.options.url("/acls");
    let columns =
        [text("User"), text("Permission"), text("Operation"), text("Resource"), numeric("Host").wide()];
    let content = html! {
        div.card {
            header {
                @if user.is_empty() { (filter("Filter by user or resource", list.clone(), &call.parameters)) }
                @else { span { "ACLs that apply to " b { (visible(user)) } ". " a href=(list) { "Show all" } } }
                span.hint { (plural(rules.len(), "ACL")) }
            }
            (table("ACLs", columns, paging.of(&rules).map(acl_row)))
            (paging.links(rules.len(), &list.keeping(&call.parameters, &["q", "user"])))
        }
        p.hint { "A deny overrides an allow, and admins bypass ACLs. Manage ACLs with " code { "caudal access" } "." }
    };
    Ok(page(call, "ACLs", content).into())
}

fn acl_row(rule: &v1::AccessRule) -> [Markup; 5] {
    [
        html! { b.name { @if rule.user == "*" { "All users" } @else { (visible(&rule.user)) } } },
        if rule.deny { badge(Tone::Bad, "Deny") } else { badge(Tone::Good, "Allow") },
        html! { @if let Some(operation) = Operation::of_number(rule.operation) { (operation) } },
        html! {
            @if let Some(resource) = ResourceType::of_number(rule.resource_type) { span.faint { (resource) } " " }
            code.name { (visible(&rule.name)) }
            @if rule.prefixed { " " span.tag { "prefix" } }
        },
        html! { @if rule.host.is_empty() { span.faint { "Any" } } @else { (rule.host) } },
    ]
}
