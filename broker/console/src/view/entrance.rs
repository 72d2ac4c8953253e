//! The pages that are shown before a login. They contain nothing about the cluster.

use maud::{Markup, html};

use super::layout::{brand, document};
use super::text::sentence;
use super::widgets::{Tone, notice};
use crate::Options;

pub(crate) fn login(options: &Options, user: &str, next: &str, error: Option<&str>) -> Markup {
    let form = html! {
        @if let Some(error) = error { (notice(Tone::Bad, html! { (sentence(error)) })) }
        form.fields method="post" action=(options.url("/login")) {
            input type="hidden" name="next" value=(next);
            div.field {
                label for="user" { "User name" }
                input #user name="user" value=(user) required autofocus[user.is_empty()]
                    autocomplete="username" autocapitalize="none" spellcheck="false";
            }
            div.field {
                label for="password" { "Password" }
                input #password type="password" name="password" required autofocus[!user.is_empty()]
                    autocomplete="current-password";
            }
            button.primary { "Log in" }
        }
        p.hint { "Use the same user name and password as your clients." }
    };
    card(options, "Log in", form)
}

pub(crate) fn error(options: &Options, title: &str, message: &str) -> Markup {
    card(options, title, html! { p { (sentence(message)) } })
}

fn card(options: &Options, title: &str, content: Markup) -> Markup {
    let body = html! {
        main {
            div.brand { (brand(options)) }
            div.card { h1 { (title) } (content) }
        }
    };
    document(options, title, "entrance", body)
}
