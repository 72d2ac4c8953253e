//! Slows down the guessing of passwords, for one address and name at a time: a guesser locks nobody out elsewhere.
//!
//! Clients behind a proxy share an address, and one of them may keep sending an old password. So a wrong password counts only once.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use caudal_broker_base::refusal::Refusal;
use parking_lot::Mutex;

use crate::limits::{
    GUESS_PAUSE_FIRST_MS, GUESS_PAUSE_MS_MAX, GUESS_WAIT_MS_MAX, GUESSERS_MAX, WRONG_PASSWORDS_MAX,
};

type Guesser = (IpAddr, String);

/// Identifies a password: the beginning of its salted hash. A proof of SCRAM and a signature have none, because they differ each time.
pub(super) type Fingerprint = [u8; 8];

#[derive(Default)]
pub(super) struct Guesses(Mutex<BTreeMap<Guesser, Pause>>);

#[derive(Default)]
struct Pause {
    ms: u64,
    /// When the next attempt may be judged.
    next_ms: u64,
    /// The latest wrong passwords, the newest first.
    wrong: VecDeque<Fingerprint>,
}

impl Pause {
    fn is_repeat(&self, password: Option<Fingerprint>) -> bool {
        password.is_some_and(|password| self.wrong.contains(&password))
    }
}

impl Guesses {
    /// How long an attempt waits. Attempts take turns, so many connections guess no faster than one.
    pub(super) fn turn(
        &self,
        guesser: &Guesser,
        password: Option<Fingerprint>,
        now_ms: u64,
    ) -> Result<u64, Refusal> {
        let mut all = self.0.lock();
        let Some(pause) = all.get_mut(guesser) else { return Ok(0) };
        let wait_ms = pause.next_ms.saturating_sub(now_ms);
        if wait_ms > GUESS_WAIT_MS_MAX {
            return Err(Refusal::Throttled {
                limit: "the rate of logins after wrong passwords from this address",
            });
        }

        // A repetition takes nobody's turn. It waits like any attempt, or it would reveal which passwords other clients have sent.
        if !pause.is_repeat(password) {
            pause.next_ms = now_ms + wait_ms + pause.ms;
        }
        Ok(wait_ms)
    }

    pub(super) fn failed(&self, guesser: Guesser, password: Option<Fingerprint>, now_ms: u64) {
        let mut all = self.0.lock();
        if all.len() >= GUESSERS_MAX {
            // Those with the longest pauses stay: one guess each for many names ends none of them.
            let mut sorted = Vec::from_iter(std::mem::take(&mut *all));
            sorted.sort_unstable_by_key(|(_, pause)| (pause.ms, pause.next_ms));
            all.extend(sorted.drain(GUESSERS_MAX / 2..));
        }

        let pause = all.entry(guesser).or_default();
        if pause.is_repeat(password) {
            return;
        }
        if let Some(password) = password {
            pause.wrong.truncate(WRONG_PASSWORDS_MAX - 1);
            pause.wrong.push_front(password);
        }

        pause.ms = (2 * pause.ms).clamp(GUESS_PAUSE_FIRST_MS, GUESS_PAUSE_MS_MAX);
        pause.next_ms = pause.next_ms.max(now_ms + pause.ms);
    }

    pub(super) fn succeeded(&self, guesser: &Guesser) {
        let mut all = self.0.lock();
        let wrong = all.remove(guesser).map(|pause| pause.wrong).unwrap_or_default();

        // Another client at this address may still send them.
        if !wrong.is_empty() {
            all.insert(guesser.clone(), Pause { wrong, ..Pause::default() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_passwords_delay_only_their_address_and_name() {
        let guesser = |host: u8, name: &str| (IpAddr::from([127, 0, 0, host]), name.to_owned());
        let (guesses, eve, mut now_ms) = (Guesses::default(), guesser(1, "ann"), 0);
        for pause_ms in [0, 50, 100, 200, 400, 800, 1600, 2000, 2000] {
            let wait_ms = GUESS_WAIT_MS_MAX.min(pause_ms);
            assert!(wait_ms == pause_ms || guesses.turn(&eve, None, now_ms).is_err());
            now_ms += pause_ms;
            assert_eq!(guesses.turn(&eve, None, now_ms - wait_ms), Ok(wait_ms));
            guesses.failed(eve.clone(), None, now_ms);
        }
        (0..2 * GUESSERS_MAX).for_each(|name| guesses.failed(guesser(1, &name.to_string()), None, now_ms));
        assert!(guesses.0.lock().len() <= GUESSERS_MAX);
        let at_once = [(); 2].map(|()| guesses.turn(&eve, None, now_ms + 1900).ok());
        assert_eq!(at_once, [Some(100), None]);
        assert_eq!(
            [guesser(2, "ann"), guesser(1, "bob")].map(|other| guesses.turn(&other, None, now_ms)),
            [Ok(0), Ok(0)]
        );
        guesses.succeeded(&eve);
        assert_eq!(guesses.turn(&eve, None, now_ms), Ok(0));
    }

    #[test]
    fn a_repeated_wrong_password_delays_nobody_and_new_ones_do() {
        let guesses = Guesses::default();
        let proxy = (IpAddr::from([127, 0, 0, 1]), "ann".to_owned());
        let fail = |password: u8, now_ms| {
            let wait_ms = guesses.turn(&proxy, Some([password; 8]), now_ms)?;
            guesses.failed(proxy.clone(), Some([password; 8]), now_ms + wait_ms);
            Ok::<_, Refusal>(wait_ms)
        };

        assert_eq!(fail(0, 0), Ok(0));
        for _ in 0..100 {
            assert_eq!(fail(0, GUESS_PAUSE_FIRST_MS), Ok(0));
        }
        guesses.succeeded(&proxy);
        assert_eq!([fail(0, 100), fail(0, 100)], [Ok(0), Ok(0)]);

        let waits = [1, 2, 3, 4, 5].map(|password| fail(password, 100).ok());
        assert_eq!(waits, [Some(0), Some(50), Some(150), Some(350), None]);
        assert!(fail(0, 100).is_err(), "a repetition looks like any other attempt");
    }
}
