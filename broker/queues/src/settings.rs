//! The settings of a queue. They have Kafka's names if Kafka has them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use caudal_broker_base::nearest::nearest;
use caudal_broker_base::refusal::{GroupRefusal, Refusal};
use caudal_proto::delay::{self, FORWARD_DELAY_MS, FORWARD_TO};
use caudal_proto::name::TopicName;
use caudal_proto::timer::{self, DELAYS_ANNOTATION, TIMER_ANNOTATION};

use self::keys::{
    ATTEMPTS, BACKOFF_MAX_MS, BACKOFF_MIN_MS, DEAD_LETTER_TOPIC, FILTER, ISOLATION, LATE_ACKS, LEASE_MS,
    ORDER, START,
};
use crate::{Definition, Filter, Rules, TopicKey, limits};

/// A queue that was created as a Pub/Sub subscription has all of these settings, and starts at the end. It has no other mark.
const OF_SUBSCRIPTIONS: [&str; 5] = [START, LEASE_MS, LATE_ACKS, BACKOFF_MIN_MS, BACKOFF_MAX_MS];
/// The end of the name of a Pub/Sub snapshot.
pub const PUBSUB_SNAPSHOT_SUFFIX: &str = "#snapshot";

pub mod keys {
    pub const START: &str = "share.auto.offset.reset";
    pub const LEASE_MS: &str = "share.record.lock.duration.ms";
    pub const ATTEMPTS: &str = "share.delivery.count.limit";
    pub const ISOLATION: &str = "share.isolation.level";
    pub const DEAD_LETTER_TOPIC: &str = caudal_proto::queue::DEAD_LETTER_TOPIC;
    pub const BACKOFF_MIN_MS: &str = "backoff.min.ms";
    pub const BACKOFF_MAX_MS: &str = "backoff.max.ms";
    pub const ORDER: &str = "order";
    pub const FILTER: &str = "filter";
    pub const LATE_ACKS: &str = "late.acks";
}

/// Each setting with its default, and with that of a share group.
const DEFAULTS: [(&str, &str, &str); 10] = [
    (START, "earliest", "latest"),
    (LEASE_MS, "30000", "30000"),
    (ATTEMPTS, "0", "5"),
    (ISOLATION, "read_committed", "read_uncommitted"),
    (DEAD_LETTER_TOPIC, "", ""),
    (BACKOFF_MIN_MS, "1000", "0"),
    (BACKOFF_MAX_MS, "60000", "0"),
    (ORDER, "none", "none"),
    (FILTER, "", ""),
    (LATE_ACKS, "reject", "reject"),
];

/// The defaults that differ in a forwarding queue. Leases and backoffs are short, because they make records late.
const FORWARDING_DEFAULTS: [(&str, &str); 4] =
    [(LEASE_MS, "10000"), (ATTEMPTS, "0"), (BACKOFF_MAX_MS, "5000"), (LATE_ACKS, "accept")];

/// Characters of a user's text that an error repeats.
const SHOWN_CHARS: usize = 300;

/// Where a queue starts in a topic that is added to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    Earliest,
    Latest,
    MsAgo(i64),
}

/// # Errors
/// No setting has this name.
pub fn check_key(key: &str) -> Result<(), Refusal> {
    let known = DEFAULTS.map(|(key, ..)| key).into_iter().chain([FORWARD_TO, FORWARD_DELAY_MS]);
    if known.clone().any(|name| name == key) {
        return Ok(());
    }

    let hint = match nearest(key, known.clone()) {
        Some(near) => format!("did you mean {near}?"),
        None => format!("use one of {}", Vec::from_iter(known).join(", ")),
    };
    Err(GroupRefusal::UnknownSetting { key: key.chars().take(SHOWN_CHARS).collect(), hint }.into())
}

impl Definition {
    /// The values of the settings that are not set.
    pub fn defaults(&self) -> BTreeMap<String, String> {
        let unset = DEFAULTS.iter().filter(|(key, ..)| !self.settings.contains_key(*key));
        unset.map(|(key, ..)| ((*key).to_owned(), self.value(key).to_owned())).collect()
    }

    fn value(&self, key: &str) -> &str {
        // With a dead letter topic, a limit on attempts loses nothing.
        let as_kafka = self.share_group || (key == ATTEMPTS && !self.value(DEAD_LETTER_TOPIC).is_empty());
        let default =
            DEFAULTS.iter().find(|known| known.0 == key).map(|it| if as_kafka { it.2 } else { it.1 });
        let forwarding = self.forward_to().and(FORWARDING_DEFAULTS.iter().find(|known| known.0 == key));
        let default = forwarding.map(|known| known.1).or(default);
        self.settings.get(key).map(String::as_str).or(default).unwrap_or_default()
    }

    /// Whether the queue with this name comes from Caudal's own API, and so keeps each job until it is finished (ADR 100).
    /// Share groups, and the subscriptions and snapshots of Pub/Sub, follow the conventions of their protocols.
    pub fn keeps_jobs(&self, name: &str) -> bool {
        let is_subscription = OF_SUBSCRIPTIONS.iter().all(|key| self.settings.contains_key(*key))
            && self.value(START) == "latest";
        !self.share_group && !is_subscription && !name.ends_with(PUBSUB_SNAPSHOT_SUFFIX)
    }

    /// The topic to which the queue forwards its records when they are due.
    pub fn forward_to(&self) -> Option<&str> {
        self.settings.get(FORWARD_TO).map(String::as_str).filter(|target| !target.is_empty())
    }

    /// The topic in which the records wait, if this is a forwarding queue with that name.
    pub fn waiting_topic(&self, queue: &str) -> Option<TopicKey> {
        self.forward_to()?;
        let name = delay::waiting_topic(queue);
        self.topics.iter().find(|topic| topic.name == name).map(|topic| topic.id)
    }

    /// Whether a timer holds back the records that have a delivery time (ADR 91).
    pub fn has_delays(&self) -> bool {
        self.annotations.contains_key(DELAYS_ANNOTATION)
    }

    /// The queue with delays that this one belongs to, if it is a timer with that name.
    pub fn timer_of<'a>(&self, name: &'a str) -> Option<&'a str> {
        timer::queue_of_timer(name).filter(|_| self.annotations.contains_key(TIMER_ANNOTATION))
    }

    /// The topic with copies of the input's records: a forwarding queue's waiting topic, or the due topic of a queue with delays.
    pub fn topic_of_copies(&self, queue: &str) -> Option<TopicKey> {
        if !self.has_delays() {
            return self.waiting_topic(queue);
        }
        let name = timer::due_topic(queue);
        self.topics.iter().find(|topic| topic.name == name).map(|topic| topic.id)
    }

    /// The delay of the records that have no due time of their own.
    ///
    /// # Errors
    /// The setting is invalid.
    pub fn forward_delay_ms(&self) -> Result<Option<i64>, Refusal> {
        let Some(text) = self.settings.get(FORWARD_DELAY_MS).filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        let max = limits::FORWARD_DELAY_MS_MAX;
        match text.parse() {
            Ok(ms) if (0..=max).contains(&ms) => Ok(Some(ms)),
            _ => Err(self.invalid(FORWARD_DELAY_MS, format!("expected a number from 0 to {max}"))),
        }
    }

    fn check_forwarding(&self, rules: &Rules) -> Result<(), Refusal> {
        let target = match (self.forward_to(), self.forward_delay_ms()?) {
            (Some(target), _) => target,
            (None, None) => return Ok(()),
            (None, Some(_)) => {
                return Err(self.invalid(FORWARD_DELAY_MS, "only a queue with forward.to can delay records"));
            }
        };
        let is_read = self.topics.iter().any(|topic| topic.name == target);
        let dead = &rules.dead_letter_topic;
        let conflicts = [
            (self.share_group, FORWARD_TO, "a share group cannot forward records"),
            (is_read, FORWARD_TO, "the queue reads this topic, so its records would loop"),
            (dead == target, FORWARD_TO, "this is the queue's dead letter topic"),
            (dead.is_empty(), DEAD_LETTER_TOPIC, "a forwarding queue needs one for invalid records"),
            (rules.attempts != 0, ATTEMPTS, "a forwarding queue retries without limit"),
            (rules.ordered, ORDER, "a forwarding queue has no order: set it on the target's queue"),
            (rules.read_uncommitted, ISOLATION, "only committed records can be forwarded"),
        ];
        let conflict = conflicts.into_iter().find(|(applies, ..)| *applies);
        conflict.map_or(Ok(()), |(_, key, why)| Err(self.invalid(key, why)))
    }

    /// The rejection of a setting's value.
    pub fn invalid(&self, key: &str, why: impl Into<String>) -> Refusal {
        let value = self.value(key).chars().take(SHOWN_CHARS).collect();
        Refusal::InvalidConfigValue { key: key.to_owned(), value, why: why.into() }
    }

    fn number(&self, key: &str, allowed: RangeInclusive<u32>) -> Result<u32, Refusal> {
        let number = self.value(key).parse().ok().filter(|number| allowed.contains(number));
        let (low, high) = allowed.into_inner();
        number.ok_or_else(|| self.invalid(key, format!("expected a number from {low} to {high}")))
    }

    fn choice(&self, key: &str, [no, yes]: [&str; 2]) -> Result<bool, Refusal> {
        let value = Some(self.value(key)).filter(|value| [no, yes].contains(value));
        Ok(value.ok_or_else(|| self.invalid(key, format!("expected {no} or {yes}")))? == yes)
    }

    /// # Errors
    /// The setting is invalid.
    pub fn start(&self) -> Result<Start, Refusal> {
        let ago = |text: &str| {
            let span: jiff::Span = text.strip_prefix("by_duration:")?.parse().ok()?;
            let duration = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?;
            i64::try_from(duration.as_millis()).ok().filter(|ms| *ms >= 0).map(Start::MsAgo)
        };
        match self.value(START) {
            "earliest" => Ok(Start::Earliest),
            "latest" => Ok(Start::Latest),
            other => ago(other).ok_or_else(|| {
                self.invalid(START, "expected earliest, latest, or a duration such as by_duration:PT1H")
            }),
        }
    }

    /// Checks the settings, and resolves them.
    ///
    /// # Errors
    /// A setting is unknown or invalid, or contradicts another one.
    pub fn resolve(&self) -> Result<Rules, Refusal> {
        self.settings.keys().try_for_each(|key| check_key(key))?;
        self.start()?;
        let backoff_min_ms = self.number(BACKOFF_MIN_MS, 0..=limits::HOLD_MS_MAX)?;
        let rules = Rules {
            lease_ms: self.number(LEASE_MS, limits::LEASE_MS)?,
            attempts: self.number(ATTEMPTS, 0..=limits::ATTEMPTS_MAX)?,
            backoff_min_ms,
            backoff_max_ms: self.number(BACKOFF_MAX_MS, 0..=limits::HOLD_MS_MAX)?.max(backoff_min_ms),
            ordered: self.choice(ORDER, ["none", "key"])?,
            late_acks: self.choice(LATE_ACKS, ["reject", "accept"])?,
            read_uncommitted: self.choice(ISOLATION, ["read_committed", "read_uncommitted"])?,
            filter: self.value(FILTER).to_owned(),
            dead_letter_topic: self.value(DEAD_LETTER_TOPIC).to_owned(),
            open_records_max: limits::OPEN_RECORDS_MAX,
            key_records_max: limits::KEY_RECORDS_MAX,
            lost_spans_max: limits::LOST_SPANS_MAX,
        };
        Filter::parse(&rules.filter).map_err(|why| self.invalid(FILTER, why))?;
        self.check_forwarding(&rules)?;
        if rules.ordered && rules.late_acks {
            return Err(self.invalid(LATE_ACKS, "a queue with order=key cannot accept late acknowledgements"));
        }
        if !rules.dead_letter_topic.is_empty() {
            TopicName::new(&rules.dead_letter_topic)
                .map_err(|why| self.invalid(DEAD_LETTER_TOPIC, why.to_string()))?;
        }
        if self.topics.iter().any(|topic| topic.name == rules.dead_letter_topic) {
            let why = "the queue reads this topic, so its dead letters would loop: choose another topic";
            return Err(self.invalid(DEAD_LETTER_TOPIC, why));
        }
        Ok(rules)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(settings: &[(&str, &str)]) -> Definition {
        let settings = settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        Definition { settings, ..Definition::default() }
    }

    #[test]
    fn only_a_share_group_drops_records_by_default() {
        assert_eq!(with(&[]).resolve().unwrap().attempts, 0);
        assert_eq!(with(&[(DEAD_LETTER_TOPIC, "dead")]).resolve().unwrap().attempts, 5);
        assert_eq!(Definition { share_group: true, ..with(&[]) }.resolve().unwrap().attempts, 5);
    }

    #[test]
    fn a_start_can_be_a_duration_as_in_kafka() {
        assert_eq!(with(&[(START, "by_duration:P1DT1S")]).start(), Ok(Start::MsAgo(86_401_000)));
        assert!(with(&[(START, "by_duration:-PT1S")]).start().is_err());
    }

    #[test]
    fn an_invalid_setting_is_rejected_with_what_is_expected() {
        for (settings, expected) in [
            (&[("oder", "key")][..], "did you mean order"),
            (&[(LEASE_MS, "999")], "from 1000 to 3600000"),
            (&[(ORDER, "yes")], "none or key"),
            (&[(ORDER, "key"), (LATE_ACKS, "accept")], "cannot accept late"),
            (&[(DEAD_LETTER_TOPIC, "a b")], DEAD_LETTER_TOPIC),
        ] {
            let message = with(settings).resolve().unwrap_err().to_string();
            assert!(message.contains(expected), "{message}");
        }
    }
}
