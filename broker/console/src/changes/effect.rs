//! What a change would do, and how a confirmation is bound to the preview that showed it.
//!
//! The preview's form carries the [`Effect::pins`]. Before the change is applied, a new dry run must have the same ones. What is
//! relative, such as a time or the end of a partition, is resolved by the preview and read back from its pin.

use caudal_display::escape::escaped;
use caudal_display::topic_change::exceeds_estimate;
use caudal_proto::checksum::crc32c;
use http::StatusCode;
use maud::{Markup, html};

use crate::reply::Failure;
use crate::url::{Parameters, Url};
use crate::view::widgets::Tone;

/// The pins of every preview: the checksum of [`Effect::will`], and [`Effect::at_stake`].
const SHOWN: &str = "shown";
const AT_STAKE: &str = "at_stake";

/// The pin of [`Offsets`].
const OFFSETS: &str = "offsets";

/// What a change would do, or has done.
pub(super) struct Effect {
    /// The preview's sentence. A confirmation holds only while it stays the same.
    pub will: String,
    /// Follows it, with the numbers that change while clients are running.
    pub estimate: String,
    /// The records that the change destroys, if no pin limits them. A confirmation holds only for about that many.
    pub at_stake: u64,
    /// The result's sentence, and its tone.
    pub did: String,
    pub tone: Tone,
    pub details: Markup,
    pub command: String,
    /// The name that the user must type, if data is deleted.
    pub confirm: Option<String>,
    /// Parameters that identify what the preview showed, such as the id of the topic or an absolute time.
    pub pinned: Vec<(&'static str, String)>,
    /// Where to go afterwards.
    pub next: Vec<(&'static str, Url)>,
}

impl Effect {
    pub(super) fn new(will: String, did: String, command: String) -> Effect {
        Effect {
            will,
            estimate: String::new(),
            at_stake: 0,
            did,
            tone: Tone::Good,
            details: html! {},
            command,
            confirm: None,
            pinned: Vec::new(),
            next: Vec::new(),
        }
    }

    /// Replaces the result if the change turned out to have no effect. `why` is a clause.
    pub(super) fn unless(self, does_nothing: bool, why: &str) -> Effect {
        if !does_nothing {
            return self;
        }
        Effect {
            will: format!("This does nothing, because {why}."),
            did: format!("Nothing was done, because {why}."),
            tone: Tone::Neutral,
            ..self
        }
    }

    /// The hidden fields that bind a confirmation to this effect.
    pub(super) fn pins(&self) -> Vec<(&'static str, String)> {
        let own = [(SHOWN, self.checksum()), (AT_STAKE, self.at_stake.to_string())];
        self.pinned.iter().cloned().chain(own).collect()
    }

    /// Checks that the user has seen this effect, and has confirmed it.
    pub(super) fn check(&self, submitted: &Parameters, may_skip_preview: bool) -> Result<(), Failure> {
        let was_shown = submitted.get(SHOWN).map_or(may_skip_preview, |shown| shown == self.checksum());
        let has_same_pins = self.pinned.iter().all(|(name, value)| submitted.text(name) == value);
        let has_grown = exceeds_estimate(self.at_stake, submitted.text(AT_STAKE).parse().unwrap_or(0));
        if !was_shown || !has_same_pins || has_grown {
            return Err(out_of_date("review this one"));
        }

        let typed = submitted.text("confirm");
        match &self.confirm {
            Some(name) if ![typed, typed.trim()].contains(&name.as_str()) && typed != escaped(name) => {
                Err(Failure::invalid("nothing was changed, because the name that you typed does not match"))
            }
            _ => Ok(()),
        }
    }

    /// A preview that begins to ask for the name is a different one.
    fn checksum(&self) -> String {
        crc32c(format!("{}{}", self.confirm.is_some(), self.will).as_bytes()).to_string()
    }
}

fn out_of_date(advice: &str) -> Failure {
    let message = format!("nothing was changed, because the preview was out of date: {advice}");
    Failure::new(StatusCode::CONFLICT, message)
}

/// The new offset of each partition of a change; `None` for a partition that is left alone.
pub(super) struct Offsets {
    /// Identifies the partitions.
    basis: u32,
    pub each: Vec<Option<i64>>,
}

impl Offsets {
    /// Limits the offsets of a dry run to those of the submitted preview, so that records which have arrived since then are spared.
    pub(super) fn new(submitted: &Parameters, basis: u32, mut each: Vec<Option<i64>>) -> Offsets {
        let previewed = submitted.text(OFFSETS).strip_prefix(&format!("{basis}:"));
        for (planned, text) in each.iter_mut().zip(previewed.into_iter().flat_map(|list| list.split(','))) {
            *planned = (*planned).min(text.parse().ok().filter(|offset| *offset >= 0));
        }
        Offsets { basis, each }
    }

    pub(super) fn pin(&self) -> (&'static str, String) {
        let each = self.each.iter().map(|offset| offset.map(|it| it.to_string()).unwrap_or_default());
        (OFFSETS, format!("{}:{}", self.basis, each.collect::<Vec<_>>().join(",")))
    }

    /// Checks that these are the confirmed offsets. They come from a later dry run than that of [`Effect::check`].
    pub(super) fn check(&self, submitted: &Parameters) -> Result<(), Failure> {
        if submitted.text(OFFSETS) == self.pin().1 { Ok(()) } else { Err(out_of_date("preview it again")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn effect(will: &str, at_stake: u64) -> Effect {
        Effect {
            at_stake,
            confirm: Some("a\u{200b}b".to_owned()),
            pinned: vec![("topic_id", "01".to_owned())],
            ..Effect::new(will.to_owned(), String::new(), String::new())
        }
    }

    /// The status with which `now` rejects the form of `previewed`. `first` takes precedence over its fields.
    fn rejection(previewed: &Effect, now: &Effect, first: &str) -> Option<u16> {
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(previewed.pins()).finish();
        let submitted = Parameters::parse(first, form.as_bytes()).unwrap();
        now.check(&submitted, false).err().map(|failure| failure.status.as_u16())
    }

    #[test]
    fn a_change_needs_the_previewed_values_and_the_typed_name() {
        let status = |first| rejection(&effect("a", 0), &effect("a", 0), first);
        assert_eq!(["confirm=a%E2%80%8Bb+", "confirm=a\\u{200b}b"].map(status), [None, None]);
        assert_eq!(["confirm=ab", ""].map(status), [Some(400), Some(400)]);
        assert_eq!(status("topic_id=02&confirm=a%E2%80%8Bb"), Some(409));
    }

    #[test]
    fn a_confirmation_covers_neither_another_sentence_nor_a_much_larger_loss() {
        let status = |now| rejection(&effect("a", 100), &now, "confirm=a%E2%80%8Bb");
        assert_eq!([effect("a", 0), effect("a", 110)].map(status), [None, None]);
        assert_eq!([effect("b", 100), effect("a", 111)].map(status), [Some(409), Some(409)]);
    }
}
