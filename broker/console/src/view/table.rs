//! Tables, and their division into pages.

use maud::{Markup, html};

use super::icons::Icon;
use super::text::count;
use crate::limits::ROWS_PER_PAGE;
use crate::reply::Failure;
use crate::url::{Parameters, Url};

pub(crate) struct Column {
    label: &'static str,
    class: String,
    /// The page that is sorted by this column, and the order if that is the present page.
    sort: Option<(Url, Option<&'static str>)>,
}

pub(crate) fn text(label: &'static str) -> Column {
    Column { label, class: "text".to_owned(), sort: None }
}

/// A column that is aligned on the right.
pub(crate) fn numeric(label: &'static str) -> Column {
    Column { label, class: "number".to_owned(), sort: None }
}

impl Column {
    /// Hides the column on narrow screens.
    pub(crate) fn wide(mut self) -> Column {
        self.class.push_str(" wide");
        self
    }

    /// Links the heading to the list that is sorted by `key`. Text is sorted in ascending order, and numbers in descending.
    pub(crate) fn sorts(mut self, list: &Url, key: &str, current: &str) -> Column {
        let order = if self.class.starts_with("text") { "ascending" } else { "descending" };
        self.sort = Some((list.clone().with("sort", key), (key == current).then_some(order)));
        self
    }
}

pub(crate) fn table<const N: usize>(
    label: &str,
    columns: [Column; N],
    rows: impl IntoIterator<Item = [Markup; N]>,
) -> Markup {
    html! {
        div.scroll {
            table aria-label=(label) {
                thead {
                    tr {
                        @for Column { label, class, sort } in &columns {
                            th scope="col" class=(class) aria-sort=[sort.as_ref().and_then(|(_, order)| *order)] {
                                @if let Some((url, _)) = sort { a href=(url) { (label) } } @else { (label) }
                            }
                        }
                    }
                }
                tbody {
                    @for cells in rows {
                        tr { @for (column, cell) in columns.iter().zip(cells) { td class=(column.class) { (cell) } } }
                    }
                }
            }
        }
    }
}

/// The field that filters a list by name. The list keeps its order.
pub(crate) fn filter(label: &str, list: Url, parameters: &Parameters) -> Markup {
    html! {
        form.search method="get" action=(list) role="search" {
            (Icon::SEARCH)
            input type="search" name="q" value=(parameters.text("q")) aria-label=(label) placeholder=(label) spellcheck="false";
            @if let Some(sort) = parameters.get("sort") { input type="hidden" name="sort" value=(sort); }
        }
    }
}

/// The page of a list that a request asks for, counted from 0.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Paging(usize);

impl Paging {
    pub(crate) fn parse(parameters: &Parameters) -> Result<Paging, Failure> {
        let page: Option<u32> = parameters.number("page", "page number")?;
        Ok(Paging(page.unwrap_or(1).saturating_sub(1) as usize))
    }

    /// The last page instead, if the list has become too short.
    pub(crate) fn within(self, total: usize) -> Paging {
        Paging(self.0.min(total.saturating_sub(1) / ROWS_PER_PAGE))
    }

    pub(crate) fn skip(self) -> usize {
        self.0.saturating_mul(ROWS_PER_PAGE)
    }

    pub(crate) fn of<T>(self, rows: &[T]) -> impl Iterator<Item = &T> {
        rows.iter().skip(self.within(rows.len()).skip()).take(ROWS_PER_PAGE)
    }

    /// Links to the adjacent pages; nothing if there is only one.
    pub(crate) fn links(self, total: usize, list: &Url) -> Markup {
        let this = self.within(total);
        let end = total.min(this.skip() + ROWS_PER_PAGE);
        html! {
            @if total > ROWS_PER_PAGE {
                nav.pages aria-label="Pages" {
                    span { (count(this.skip() + 1)) "–" (count(end)) " of " (count(total)) }
                    @if this.0 > 0 { a.button.small rel="prev" href=(list.clone().with("page", this.0)) { "Previous" } }
                    @if end < total { a.button.small rel="next" href=(list.clone().with("page", this.0 + 2)) { "Next" } }
                }
            }
        }
    }
}

#[test]
fn pages_cover_a_list_and_end_at_its_last_page() {
    let rows: Vec<usize> = (0..2 * ROWS_PER_PAGE + 1).collect();
    let all: Vec<usize> = (0..3).flat_map(|page| Paging(page).of(&rows).copied()).collect();
    assert_eq!(all, rows);
    assert_eq!(Paging(9).of(&rows).collect::<Vec<_>>(), [&(2 * ROWS_PER_PAGE)]);
}
