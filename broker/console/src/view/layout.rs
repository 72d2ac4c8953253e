//! The frame around every page: the navigation, the heading and the tabs.

use http::StatusCode;
use maud::{DOCTYPE, Markup, html};

use super::icons::Icon;
use super::text::visible;
use crate::url::Url;
use crate::{Options, Visitor, assets};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Section {
    None,
    Overview,
    Topics,
    Groups,
    Queues,
    Webhooks,
    Schemas,
    Transactions,
    Security,
}

/// Each section with its label, its path, its icon, and the key that opens it after `g`.
const SECTIONS: [(Section, &str, &str, Icon, &str); 8] = [
    (Section::Overview, "Overview", "/", Icon::OVERVIEW, "o"),
    (Section::Topics, "Topics", "/topics", Icon::TOPICS, "t"),
    (Section::Groups, "Groups", "/groups", Icon::GROUPS, "g"),
    (Section::Queues, "Queues", "/queues", Icon::QUEUES, "q"),
    (Section::Webhooks, "Webhooks", "/webhooks", Icon::WEBHOOKS, "w"),
    (Section::Schemas, "Schemas", "/schemas", Icon::SCHEMAS, "c"),
    (Section::Transactions, "Transactions", "/transactions", Icon::TRANSACTIONS, "x"),
    (Section::Security, "Security", "/users", Icon::SECURITY, "s"),
];

pub(crate) struct Page {
    pub status: StatusCode,
    pub section: Section,
    pub title: String,
    /// The pages above this one.
    pub parents: Vec<(String, Url)>,
    /// Shown after the title.
    pub badges: Markup,
    pub actions: Markup,
    pub body: Markup,
    /// Whether the script reloads the content periodically.
    pub refreshes: bool,
}

impl Page {
    pub(crate) fn new(section: Section, title: &str, body: Markup) -> Page {
        Page {
            status: StatusCode::OK,
            section,
            title: title.to_owned(),
            parents: Vec::new(),
            badges: html! {},
            actions: html! {},
            body,
            refreshes: false,
        }
    }
}

/// What the frame shows on every page.
pub(crate) struct Frame<'a> {
    pub options: &'a Options,
    pub visitor: &'a Visitor,
    pub node: i32,
    pub cluster: &'a str,
    /// The first page of that section which the user may open.
    pub security_path: Option<&'static str>,
}

impl Frame<'_> {
    pub(crate) fn around(&self, page: &Page) -> Markup {
        let body = html! {
            a.skip href="#main" { "Skip to content" }
            (self.sidebar(page.section))
            main #main tabindex="-1" data-refresh[page.refreshes] {
                header.heading {
                    div {
                        @if !page.parents.is_empty() {
                            nav.parents aria-label="Breadcrumb" {
                                @for (label, url) in &page.parents { a href=(url) { (visible(label)) } }
                            }
                        }
                        div.title { h1 { (visible(&page.title)) } (page.badges) }
                    }
                    div.actions { (page.actions) }
                }
                (page.body)
            }
            (self.shortcuts())
        };
        document(self.options, &page.title, "console", body)
    }

    /// The sections that the user may open.
    fn sections(&self) -> impl Iterator<Item = (Section, &str, &str, Icon, &str)> {
        SECTIONS.into_iter().filter_map(|(section, label, path, icon, key)| {
            let path = if section == Section::Security { self.security_path? } else { path };
            Some((section, label, path, icon, key))
        })
    }

    fn sidebar(&self, current: Section) -> Markup {
        html! {
            header.sidebar {
                a.brand href=(self.options.url("/")) { (brand(self.options)) }
                nav aria-label="Main" {
                    @for (section, label, path, icon, key) in self.sections() {
                        a href=(self.options.url(path)) data-key=(key) aria-current=[(section == current).then_some("page")] {
                            (icon) (label)
                        }
                    }
                }
                dl.where {
                    dt { "Cluster" } dd title=(self.cluster) { (self.cluster) }
                    dt { "Served by" } dd { "Broker " (self.node) }
                    @if self.options.read_only { dt { "Mode" } dd { "Read-only" } }
                    @if let Visitor::User { name, .. } = self.visitor { dt { "User" } dd { (visible(name)) } }
                }
                div.account {
                    @match self.visitor {
                        Visitor::Open | Visitor::User { has_session: false, .. } => {}
                        Visitor::Anonymous => a.button.small href=(self.options.url("/login")) { "Log in" },
                        Visitor::User { has_session: true, .. } => form method="post" action=(self.options.url("/logout")) {
                            button.small { "Log out" }
                        },
                    }
                    button.quiet.scripted.wide type="button" popovertarget="shortcuts"
                        aria-label="Keyboard shortcuts" title="Keyboard shortcuts" { "?" }
                    button.quiet.scripted type="button" data-theme-switch
                        aria-label="Switch theme" title="Switch theme" { (Icon::THEME) }
                }
            }
        }
    }

    fn shortcuts(&self) -> Markup {
        html! {
            div #shortcuts.card popover role="dialog" aria-label="Keyboard shortcuts" {
                h2 { "Keyboard shortcuts" }
                dl {
                    dt { kbd { "/" } } dd { "Search" }
                    dt { kbd { "j" } kbd { "k" } } dd { "Next and previous row" }
                    dt { kbd { "Enter" } } dd { "Open the row" }
                    @for (_, label, _, _, key) in self.sections() { dt { kbd { "g" } kbd { (key) } } dd { (label) } }
                }
            }
        }
    }
}

pub(super) fn brand(options: &Options) -> Markup {
    html! { img src=(assets::url(options, "icon.svg")) alt="" width="26" height="26"; "Caudal" }
}

pub(super) fn document(options: &Options, title: &str, class: &str, body: Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Caudal" }
                link rel="icon" href=(assets::url(options, "icon.svg"));
                link rel="stylesheet" href=(assets::url(options, "console.css"));
                // Not deferred: it sets the theme before the first paint.
                script src=(assets::url(options, "console.js")) {}
                script src=(assets::url(options, "tail.js")) defer {}
            }
            body class=(class) { (body) }
        }
    }
}
