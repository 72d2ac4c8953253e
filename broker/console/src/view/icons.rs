//! Icons, drawn with one stroke on a grid of 20 by 20.

use maud::{Markup, Render, html};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Icon(&'static str);

impl Icon {
    pub(crate) const OVERVIEW: Icon = Icon("M2.5 10.5h3.5l2.5-6.5 3.5 12 2.5-5.5h3");
    pub(crate) const TOPICS: Icon =
        Icon("M10 3l7.5 3.5L10 10 2.5 6.5zM2.5 10.2l7.5 3.5 7.5-3.5M2.5 13.7l7.5 3.5 7.5-3.5");
    pub(crate) const GROUPS: Icon =
        Icon("M2.5 10H9m0 0V4.5h4M9 10v5.5h4M9 10h4m0-7h4v3h-4zm0 5.5h4v3h-4zm0 5.5h4v3h-4z");
    pub(crate) const QUEUES: Icon = Icon("M3 5v10M6.5 5v10M10 5v10M13 10h4.5M15 7.5l2.5 2.5-2.5 2.5");
    pub(crate) const WEBHOOKS: Icon = Icon("M2.5 10h10M9 6.5l3.5 3.5L9 13.5M12 3.5h5v13h-5");
    pub(crate) const SCHEMAS: Icon = Icon("M7.5 3.5h-2V8L3 10l2.5 2v4.5h2M12.5 3.5h2V8l2.5 2-2.5 2v4.5h-2");
    pub(crate) const TRANSACTIONS: Icon = Icon("M3.5 7h13L13 3.5M16.5 13h-13L7 16.5");
    pub(crate) const SECURITY: Icon =
        Icon("M10 2.5l6.5 2.3v4.7c0 3.8-2.6 6.6-6.5 8-3.9-1.4-6.5-4.2-6.5-8V4.8z");
    pub(crate) const THEME: Icon = Icon("M16.5 12A7 7 0 0 1 8 3.5 7 7 0 1 0 16.5 12z");
    pub(crate) const GOOD: Icon =
        Icon("M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15zM6.8 10.2l2.2 2.3 4.2-4.7");
    pub(crate) const INFO: Icon = Icon("M10 2.5a7.5 7.5 0 1 0 0 15 7.5 7.5 0 0 0 0-15zM10 9.5v4M10 6.5v.1");
    pub(crate) const WARNING: Icon = Icon("M10 3l7.8 13.5H2.2zM10 8.5v3.3M10 14.2v.1");
    pub(crate) const PLUS: Icon = Icon("M10 4.5v11M4.5 10h11");
    pub(crate) const SEARCH: Icon = Icon("M9 3.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11zM13 13l4 4");
    pub(crate) const DOWNLOAD: Icon = Icon("M10 3v9.5M6 9l4 4 4-4M4 16.5h12");
}

impl Render for Icon {
    fn render(&self) -> Markup {
        html! { svg.icon viewBox="0 0 20 20" aria-hidden="true" { path d=(self.0) {} } }
    }
}
