//! The overview: problems, brokers and charts.

use maud::html;

use crate::call::Call;
use crate::reply::Outcome;
use crate::view::layout::{Page, Section};

pub(crate) async fn page(call: &Call) -> Outcome {
    let brokers = call.context.describe_cluster().nodes.len();
    Ok(Page::new(Section::Overview, "Overview", html! { p { "Brokers: " (brokers) } }).into())
}
