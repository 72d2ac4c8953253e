//! The problems of the cluster, at the top of the overview.

use caudal_broker_api::access::{Needs, Operation};
use caudal_display::health::{self, Problem};
use caudal_proto::v1;
use maud::{Markup, html};

use crate::call::Call;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::Failure;
use crate::view::text::{count, plural, prose, visible, with_broker_names};
use crate::view::widgets::{Tone, badge, card, notice};

/// More problems of one kind than this are folded into one entry.
const UNFOLDED_MAX: usize = 3;

/// The same problems that `caudal cluster health` lists.
pub(super) async fn find(
    call: &Call,
    cluster: &v1::DescribeClusterResponse,
) -> Result<Vec<Problem>, Failure> {
    let reported = call.context.needing(Needs::Cluster(Operation::Describe)).list_problems(false).await?;
    let all = v1::ListPartitionsRequest { topic: String::new(), internal: true };
    let partitions = call.topics(Operation::Describe).list_partitions(all)?.partitions;

    // A problem names a broker by its peer address, but the page shows the one for clients.
    let mut nodes = cluster.nodes.clone();
    for node in nodes.iter_mut().filter(|node| !node.address.is_empty()) {
        node.peer_address.clone_from(&node.address);
    }

    let mut problems = health::of_cluster(cluster.control_leader, &nodes, &partitions);
    problems.extend(health::single_replicas(&cluster.nodes, &partitions));
    health::add_reported(&mut problems, reported.problems);
    // The balancer's own section shows its progress.
    problems.extend(health::reported_warnings(
        reported.warnings.into_iter().filter(|it| it.kind != "balancer-moving"),
    ));
    health::remove_unreliable(&mut problems);
    health::add_pending(&mut problems, reported.pending);
    Ok(problems)
}

fn tone(problem: &Problem) -> Tone {
    let is_mild = matches!(&*problem.kind, "behind" | "moving" | "node-draining" | "node-removing");
    if is_mild || problem.is_warning() { Tone::Warning } else { Tone::Bad }
}

pub(super) fn section(found: Vec<Problem>) -> Markup {
    let (notes, problems): (Vec<_>, Vec<_>) = found.into_iter().partition(Problem::is_note);
    html! {
        (verdict(problems))
        @for same in notes.chunk_by(|one, other| one.kind == other.kind) {
            @let subjects = health::subjects(&Vec::from_iter(same));
            (notice(Tone::Neutral, html! { b { (visible(&subjects)) ":" } " " (prose(&same[0].text)) }))
        }
    }
}

/// A broker has the name that it has in the table of brokers.
fn subject(problem: &Problem) -> Markup {
    let subject = with_broker_names(&problem.subject);
    match subject.strip_prefix("broker ") {
        Some(id) => html! { "Broker " (visible(id)) },
        None => visible(&subject),
    }
}

/// Lists the problems and warnings, or says that the cluster is healthy.
fn verdict(mut problems: Vec<Problem>) -> Markup {
    if problems.is_empty() {
        return notice(
            Tone::Good,
            html! { b { "The cluster is healthy." } " All brokers are up, and all replicas are in sync." },
        );
    }
    problems.sort_by_cached_key(|problem| (tone(problem), problem.kind.clone()));
    let line = |problem: &Problem| html! { b { (subject(problem)) } " " span { (prose(&problem.text)) } };
    let list = html! {
        ul.problems {
            @for same in problems.chunk_by(|one, other| one.kind == other.kind) {
                @let kind = badge(tone(&same[0]), &same[0].kind);
                @if same.len() <= UNFOLDED_MAX {
                    @for problem in same { li { (kind) div { (line(problem)) } } }
                } @else {
                    li {
                        (kind)
                        details {
                            summary { (line(&same[0])) " " span.more { "And " (count(same.len() - 1)) " more" } }
                            @for problem in same.iter().skip(1).take(ROWS_PER_PAGE) { div { (line(problem)) } }
                            @if same.len() > ROWS_PER_PAGE + 1 { p.hint { code { "caudal cluster health" } " lists all of them." } }
                        }
                    }
                }
            }
        }
    };
    card("Problems", html! { span.hint { (plural(problems.len(), "problem")) } }, list)
}

#[test]
fn serious_problems_come_first_and_thousands_of_one_kind_are_folded() {
    let mut problems: Vec<_> =
        (0..10_000).map(|at| health::problem("behind", format!("t:{at}"), "x")).collect();
    problems.push(health::problem("node-down", "node 3".to_owned(), "x"));
    let html = section(problems).into_string();
    assert!(html.find("node-down").unwrap() < html.find("behind").unwrap());
    assert!(html.contains("And 9,999 more") && html.len() < 10_000, "{}", html.len());
}

#[test]
fn a_cluster_that_has_only_notes_is_healthy() {
    let note = |at| health::warning("single-replica", format!("t{at}"), "x");
    let html = section((0..1000).map(note).collect()).into_string();
    assert!(html.contains("The cluster is healthy.") && html.contains("t0, t1, t2 and 997 more"), "{html}");
}
