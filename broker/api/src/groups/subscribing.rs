//! Checks what members of groups subscribe with: topics, patterns, and names of assignors.

use std::borrow::Cow;

use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_broker_runtime::net::tls::Mode;
use caudal_broker_state::{Assignor, Subscription};

use crate::RequestContext;
use crate::errors::shown;
use crate::limits::GROUP_PATTERN_BYTES_MAX;

/// The pattern without `\Q…\E`. RE2 has this quoting and Java writes it around literal text, but [`regex`] lacks it.
pub fn unquoted(pattern: &str) -> Cow<'_, str> {
    // A pattern that is too long is refused later.
    if pattern.len() > GROUP_PATTERN_BYTES_MAX || !pattern.contains(r"\Q") {
        return Cow::Borrowed(pattern);
    }
    let (mut plain, mut rest) = (String::new(), pattern);
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        plain.push_str(before);
        if let Some(quoted) = escape.strip_prefix(r"\Q") {
            let (text, behind) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            plain.push_str(&regex::escape(text));
            rest = behind;
        } else {
            // Copies the backslash with the character that it escapes, which may be another backslash.
            let end = escape.char_indices().nth(2).map_or(escape.len(), |(end, _)| end);
            plain.push_str(&escape[..end]);
            rest = &escape[end..];
        }
    }
    plain.push_str(rest);
    Cow::Owned(plain)
}

/// The assignor with this name; `None` for an empty name.
///
/// # Errors
/// There is no such assignor.
pub fn assignor(name: &str) -> Result<Option<Assignor>, Refusal> {
    match name {
        "" => Ok(None),
        "sticky" => Ok(Some(Assignor::Sticky)),
        "uniform" => Ok(Some(Assignor::Uniform)),
        "range" => Ok(Some(Assignor::Range)),
        _ => Err(GroupRefusal::UnknownAssignor { name: shown(name) }.into()),
    }
}

/// Binds a pattern to the caller's rights, as they are and as they will be.
///
/// # Errors
/// The caller may not read a topic that is named.
pub(super) fn authorize(context: &RequestContext, subscription: &mut Subscription) -> Result<(), Refusal> {
    if subscription.pattern.is_some() && context.security.mode == Mode::Required {
        subscription.reader = context.caller.login().map(|login| (login.user, context.caller.host()));
    }
    subscription.topics.iter().try_for_each(|topic| context.on_topic(topic).map(drop))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_in_a_pattern_means_itself() {
        for (pattern, plain) in [
            (r"ev-.*", r"ev-.*"),
            (r"\Qa.b\E.*", r"a\.b.*"),
            (r"x|\Qa.b", r"x|a\.b"),
            (r"\Qa\E\\E\Qb+\E", r"a\\Eb\+"),
            (r"\\Qa.b\d", r"\\Qa.b\d"),
            (r"\Q\E\", r"\"),
        ] {
            assert_eq!(unquoted(pattern), plain, "{pattern}");
        }
    }
}
