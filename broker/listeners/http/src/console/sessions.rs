//! The sessions of the console. They exist only in this broker's memory, each under a random token.

use std::collections::VecDeque;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use caudal_proto::secret::is_same;
use parking_lot::Mutex;

use crate::limits::{SESSION_MS, SESSIONS_MAX, SESSIONS_PER_USER_MAX};

/// From the oldest to the newest. Times are those of the monotonic clock.
pub(super) struct Sessions<T>(Mutex<VecDeque<Session<T>>>);

struct Session<T> {
    token: String,
    user: String,
    until_ms: u64,
    login: T,
}

impl<T> Default for Sessions<T> {
    fn default() -> Sessions<T> {
        Sessions(Mutex::default())
    }
}

impl<T: Clone> Sessions<T> {
    /// Begins a session, and returns its token.
    pub(super) fn open(&self, user: &str, login: T, now_ms: u64) -> String {
        let mut random = [0; 32];
        getrandom::fill(&mut random)
            .expect("invariant: the system gave random bytes when the broker started");
        let (token, mut all) = (URL_SAFE_NO_PAD.encode(random), self.0.lock());
        all.retain(|session| now_ms < session.until_ms);
        let own: Vec<usize> = (0..all.len()).filter(|at| all[*at].user == user).collect();
        if own.len() >= SESSIONS_PER_USER_MAX {
            all.remove(own[0]);
        } else if all.len() >= SESSIONS_MAX {
            all.pop_front();
        }
        all.push_back(Session {
            token: token.clone(),
            user: user.to_owned(),
            until_ms: now_ms + SESSION_MS,
            login,
        });
        token
    }

    pub(super) fn find(&self, token: &str, now_ms: u64) -> Option<T> {
        let all = self.0.lock();
        let session = all.iter().rfind(|session| is_same(session.token.as_bytes(), token.as_bytes()))?;
        (now_ms < session.until_ms).then(|| session.login.clone())
    }

    pub(super) fn close(&self, token: &str) {
        self.0.lock().retain(|session| !is_same(session.token.as_bytes(), token.as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_at_logout_or_after_its_time() {
        let sessions = Sessions::default();
        let (first, second) = (sessions.open("ann", 1, 0), sessions.open("ann", 2, 0));
        assert_eq!([&first, &second, ""].map(|token| sessions.find(token, 0)), [Some(1), Some(2), None]);
        sessions.close(&first);
        assert_eq!([&first, &second].map(|token| sessions.find(token, SESSION_MS - 1)), [None, Some(2)]);
        assert_eq!(sessions.find(&second, SESSION_MS), None);
    }

    #[test]
    fn many_logins_of_one_user_end_only_its_own_sessions() {
        let sessions = Sessions::default();
        let (ann, bob) = (sessions.open("ann", (), 0), sessions.open("bob", (), 0));
        (0..SESSIONS_PER_USER_MAX).for_each(|_| drop(sessions.open("bob", (), 0)));
        assert_eq!([ann, bob].map(|token| sessions.find(&token, 0)), [Some(()), None]);
        assert_eq!(sessions.0.lock().len(), 1 + SESSIONS_PER_USER_MAX);
    }
}
