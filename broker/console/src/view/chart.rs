//! Line charts of the last hour. The lines are SVG that stretches with the page; the labels are HTML, which does not.

use std::fmt::Write;

use caudal_display::duration::show_duration;
use caudal_proto::v1::{Measure, Series};
use maud::{Markup, html};

use super::text::{NONE, byte_rate, count, decimal, rounded};

/// The height of the SVG's coordinate system. Its width is the number of steps.
const HEIGHT: f64 = 200.0;

/// A chart shows the shortest of these periods that contains all its values.
const PERIODS_MINUTES: [usize; 6] = [2, 4, 10, 20, 30, 60];

#[derive(Debug, Clone, Copy)]
pub(crate) enum Unit {
    BytesPerSecond,
    PerSecond,
    Records,
    Latency,
    Duration,
}

impl Unit {
    fn show(self, value: f64) -> String {
        match self {
            Unit::BytesPerSecond => byte_rate(value),
            Unit::PerSecond => format!("{}/s", decimal(value)),
            Unit::Records => count(value.round() as i64),
            Unit::Latency => format!("{} ms", decimal(value)),
            Unit::Duration => show_duration(value.round() as i64),
        }
    }

    /// The top of the axis: at least `highest`, and a round number whose half is round too.
    fn top(self, highest: f64) -> f64 {
        let scales: &[f64] = match self {
            Unit::BytesPerSecond => &[1024.0, 1_048_576.0, 1_073_741_824.0],
            Unit::Duration => &[1000.0, 60_000.0, 3_600_000.0, 86_400_000.0],
            _ => &[],
        };
        let scale = scales.iter().copied().rfind(|scale| highest > scale * 0.97).unwrap_or(1.0);
        let value = (highest / scale).max(if matches!(self, Unit::Latency) { 0.2 } else { 2.0 });
        let magnitude = 10_f64.powf(value.log10().floor());
        let factor = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().find(|factor| factor * magnitude >= value);
        factor.unwrap_or(10.0) * magnitude * scale
    }
}

/// A chart of some measures of `history`, each with its label.
pub(crate) fn chart(title: &str, unit: Unit, history: &[Series], measures: &[(&str, Measure)]) -> Markup {
    let find = |measure| history.iter().find(|series| series.measure() == measure);
    let series: Vec<_> =
        measures.iter().filter_map(|(label, measure)| Some((*label, find(*measure)?))).collect();
    let age = |series: &Series| {
        Some(series.values.len() - series.values.iter().position(|value| value.is_finite())?)
    };
    let steps = series.iter().filter_map(|(_, series)| age(series)).max();
    let (Some(steps), Some((_, first))) = (steps, series.first()) else {
        return html! { figure.chart.card { figcaption { h2 { (title) } } p.blank { "No data yet" } } };
    };
    let per_minute = 60_000 / first.step_ms.clamp(1, 60_000) as usize;
    let minutes = PERIODS_MINUTES.into_iter().find(|minutes| minutes * per_minute >= steps).unwrap_or(60);
    let width = minutes * per_minute;
    let lines: Vec<_> =
        series.iter().map(|(label, series)| (*label, last(&series.values, width + 1))).collect();
    let top = unit
        .top(lines.iter().flat_map(|(_, values)| values).flatten().fold(0.0, |high, value| value.max(high)));
    let show = |value: &Option<f64>| value.map_or(NONE.to_owned(), |value| unit.show(value));
    let end_ms = first.start_ms + (first.values.len() as i64 - 1) * i64::from(first.step_ms);
    html! {
        figure.chart.card data-end=(end_ms) data-step=(first.step_ms) {
            figcaption {
                h2 { (title) }
                @for (at, (label, values)) in lines.iter().enumerate() {
                    // The newest step may not have been sampled yet.
                    @let latest = values.iter().rev().take(2).find_map(|value| *value);
                    span.legend.{ "series" (at) } data-values=(values.iter().map(show).collect::<Vec<_>>().join("|")) {
                        (label) " " b { (show(&latest)) }
                    }
                }
            }
            div.y aria-hidden="true" { @for value in [top, top / 2.0] { span { (rounded(&unit.show(value))) } } span { "0" } }
            svg viewBox={ "0 0 " (width) " " (HEIGHT) } preserveAspectRatio="none" role="img" tabindex="0"
                aria-label={ (title) " in the last " (minutes) " minutes" } {
                path.grid d={ "M0 0H" (width) "M0 " (HEIGHT / 2.0) "H" (width) "M0 " (HEIGHT) "H" (width) } {}
                @for (at, (_, values)) in lines.iter().enumerate().rev() {
                    @let (line, area) = paths(values, top);
                    g.{ "series" (at) } { path.area d=(area) {} path.line d=(line) {} }
                }
                path.pointer {}
            }
            div.x aria-hidden="true" { span { (minutes) " min ago" } span { (minutes / 2) " min ago" } span { "now" } output {} }
        }
    }
}

/// The last `count` values, with `None` for those that are missing.
fn last(values: &[f32], count: usize) -> Vec<Option<f64>> {
    let known = values.iter().rev().map(|value| value.is_finite().then_some(f64::from(*value)));
    let mut last: Vec<_> = known.chain(std::iter::repeat(None)).take(count).collect();
    last.reverse();
    last
}

/// The line and the area below it. Both are interrupted where values are missing.
fn paths(values: &[Option<f64>], top: f64) -> (String, String) {
    let (mut line, mut area, mut x) = (String::new(), String::new(), 0);
    for run in values.split(Option::is_none) {
        let mut points = String::new();
        for (x, value) in (x..).zip(run.iter().flatten()) {
            write!(points, " {x} {:.0}", HEIGHT * (1.0 - value / top))
                .expect("invariant: writing to a string succeeds");
        }
        if !run.is_empty() {
            // With round caps, `h0` shows a single value as a dot.
            line += &format!("M{points}h0");
            area += &format!("M{x} {HEIGHT}{points}V{HEIGHT}z");
        }
        x += run.len() + 1;
    }
    (line, area)
}

/// The throughput of a cluster or a topic.
pub(crate) fn throughput(history: &[Series]) -> Markup {
    let bytes = [("Produced", Measure::ProducedBytes), ("Fetched", Measure::FetchedBytes)];
    let records = [("Produced", Measure::ProducedRecords), ("Fetched", Measure::FetchedRecords)];
    html! {
        (chart("Throughput", Unit::BytesPerSecond, history, &bytes))
        (chart("Records", Unit::PerSecond, history, &records))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_interrupts_the_line() {
        let values = last(&[1.0, f32::NAN, 2.0, 0.0], 5);
        assert_eq!(paths(&values, 2.0).0, "M 1 100h0M 3 0 4 200h0");
    }

    #[test]
    fn the_axis_ends_at_a_round_value_above_the_highest() {
        let top = |unit: Unit, highest| rounded(&unit.show(unit.top(highest)));
        assert_eq!(top(Unit::BytesPerSecond, 3_000_000.0), "4 MiB/s");
        assert_eq!(top(Unit::Records, 0.0), "2");
        assert_eq!(top(Unit::Records, 81_000.0), "100,000");
        assert_eq!(top(Unit::Duration, 200_000.0), "4m");
        assert_eq!(top(Unit::Latency, 0.31), "0.4 ms");
    }

    #[test]
    fn a_short_history_is_shown_in_a_short_period() {
        let shown = |known: usize| {
            let values = [vec![f32::NAN; 360 - known], vec![1.0; known]].concat();
            let series = Series { measure: Measure::LagMs.into(), start_ms: 0, step_ms: 10_000, values };
            chart("Lag", Unit::Duration, &[series], &[("Lag", Measure::LagMs)]).into_string()
        };
        assert!(shown(0).contains("No data yet"));
        assert!(shown(13).contains("in the last 4 minutes") && shown(360).contains("in the last 60 minutes"));
    }
}
