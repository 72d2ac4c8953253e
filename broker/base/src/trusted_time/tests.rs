//! Clocks that are right, wrong, set, and asleep.

use super::*;

const T: i64 = 1_700_000_000_000;
const LOOK_MS: u64 = 50;
const MINUTE_MS: i64 = 60 * 1000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
const WEEK_MS: i64 = 7 * DAY_MS;

/// A broker and what it hears: clocks by how far they are ahead of the right time.
struct Rig {
    time: TrustedTime,
    mono_ms: u64,
    own: i64,
    others: Vec<i64>,
}

impl Rig {
    fn start(own: i64, others: &[i64]) -> Rig {
        let time = TrustedTime::new(T + own, 0);
        Rig { time, mono_ms: 0, own, others: others.to_vec() }
    }

    /// One that has run for so long that its time is trusted.
    fn run(own: i64, others: &[i64]) -> Rig {
        let mut rig = Rig::start(own, others);
        rig.pass(CLOCK_FOLLOWED_MS);
        rig.time.take_followed();
        rig
    }

    fn pass(&mut self, ms: u64) {
        let end = self.mono_ms + ms;
        while self.mono_ms < end {
            self.mono_ms += LOOK_MS;
            let right = self.right();
            for (node, ahead) in (2..).zip(&self.others) {
                self.time.heard(NodeId(node), right + ahead, self.mono_ms);
            }
            self.time.look(right + self.own, self.mono_ms);
        }
    }

    fn right(&self) -> i64 {
        T + self.mono_ms as i64
    }

    fn now(&self) -> Now {
        self.time.now(self.mono_ms)
    }

    /// How far the time is ahead of the right one.
    fn off(&self) -> i64 {
        self.now().wall_ms - self.right()
    }

    /// Whether something would go for its age that was dated `age_ms` ago, by the right time, where a week is kept.
    fn drops(&self, age_ms: i64) -> bool {
        self.right() - age_ms < self.now().ago(WEEK_MS)
    }
}

#[test]
fn one_clock_of_three_changes_nobody_s_time() {
    for wrong in [-20 * 365 * DAY_MS, -2 * HOUR_MS, -61_000, 61_000, 8 * DAY_MS, i64::MAX / 2] {
        for mut rig in [Rig::start(wrong, &[0, 0]), Rig::start(0, &[0, 0]), Rig::run(0, &[0, 0])] {
            rig.own = wrong;
            rig.pass(2 * CLOCK_FOLLOWED_MS);
            assert_eq!((rig.off(), rig.now().latest_ms), (0, rig.right()), "{wrong}");
            assert!(rig.now().is_apart && !rig.drops(WEEK_MS) && rig.drops(WEEK_MS + 1));
            assert_eq!(rig.time.ahead()[0], (None, wrong));
            rig.own = 0;
            rig.pass(CLOCK_CALM_MS);
            assert!(rig.now().is_apart, "for a while");
            rig.pass(LOOK_MS);
            assert!(!rig.now().is_apart && rig.off() == 0);
        }
        let mut other = Rig::start(0, &[0, wrong]);
        other.pass(2 * CLOCK_FOLLOWED_MS);
        assert!(other.off() == 0 && !other.now().is_apart && other.drops(WEEK_MS + 1));
        assert_eq!(other.time.ahead()[2], (Some(NodeId(3)), wrong));
    }
}

#[test]
fn of_two_clocks_that_agreed_the_one_that_jumps_is_wrong() {
    let mut rig = Rig::start(0, &[0]);
    rig.pass(LOOK_MS);
    rig.own = 8 * DAY_MS;
    rig.pass(7_000);
    assert!(rig.off() == 0 && rig.now().is_apart);
    rig.own = 0;
    rig.others[0] = -8 * DAY_MS;
    rig.pass(CLOCK_CALM_MS + LOOK_MS);
    assert!(rig.off() == 0 && !rig.now().is_apart);
}

#[test]
fn of_two_clocks_that_never_agreed_the_one_that_fits_the_disk_is_right() {
    for (own, other) in [(8 * DAY_MS, 0), (-2 * HOUR_MS, 0), (0, 8 * DAY_MS)] {
        let mut rig = Rig::start(own, &[other]);
        rig.time.last_ran(&[T - MINUTE_MS], 0);
        rig.pass(LOOK_MS);
        assert_eq!((rig.off(), rig.now().is_apart), (0, own != 0));
        assert!(!rig.drops(DAY_MS), "whatever it says");
    }
    // A broker with nothing on its disk comes to others that have something.
    let mut new = Rig::start(8 * DAY_MS, &[0]);
    new.pass(LOOK_MS);
    assert!(new.off() == 0 && new.now().is_apart && !new.drops(DAY_MS));
}

#[test]
fn alone_a_jump_is_followed_when_it_lasts_and_makes_nothing_older() {
    for jump in [8 * DAY_MS, 30 * 365 * DAY_MS] {
        let mut rig = Rig::run(0, &[]);
        rig.own = jump;
        rig.pass(7_000);
        assert_eq!((rig.off(), rig.now().latest_ms), (0, rig.right() + jump), "what is dated so is taken");
        rig.own = 0;
        rig.pass(LOOK_MS);
        assert!(
            rig.off() == 0 && rig.now().latest_ms == rig.right() && rig.drops(WEEK_MS + 1),
            "as if it had not been"
        );
        rig.own = jump;
        rig.pass(CLOCK_FOLLOWED_MS);
        assert_eq!(rig.off(), 0);
        rig.pass(LOOK_MS);
        assert_eq!(rig.off(), jump);
        // What was there before is as old as it was, and gets older as the time passes.
        assert!(!rig.drops(WEEK_MS - LOOK_MS as i64) && rig.drops(WEEK_MS + LOOK_MS as i64));
        rig.own = 0;
        rig.pass(CLOCK_FOLLOWED_MS + LOOK_MS);
        assert!(rig.off() == 0 && !rig.drops(WEEK_MS) && rig.drops(WEEK_MS + 1), "it was taken back");
    }
}

#[test]
fn alone_a_clock_that_is_slow_for_a_while_dates_nothing_back() {
    let mut rig = Rig::run(0, &[]);
    rig.own = -8 * DAY_MS;
    rig.pass(7_000);
    assert!(rig.off() == 0 && rig.now().latest_ms == rig.right());
    rig.own = 3_000;
    rig.pass(LOOK_MS);
    assert_eq!(rig.off(), 3_000, "it was corrected");
}

#[test]
fn alone_only_the_time_counts_in_which_it_ran_and_others_know_of_the_rest() {
    let mut alone = Rig::start(0, &[]);
    alone.time.last_ran(&[T - 10 * DAY_MS], 0);
    alone.pass(2 * CLOCK_FOLLOWED_MS);
    assert_eq!((alone.off(), alone.now().is_apart), (0, false));
    assert!(!alone.drops(17 * DAY_MS) && alone.drops(17 * DAY_MS + 1));
    assert_eq!((alone.time.apart(), alone.time.take_followed()), (None, None), "nothing is wrong");
    alone.others.push(0);
    alone.pass(LOOK_MS);
    assert!(alone.drops(WEEK_MS + 1));
    let future = Rig::start(0, &[]);
    let mut fresh = Rig::start(0, &[]);
    fresh.time.last_ran(&[T + DAY_MS], 0);
    assert_eq!(future.now().ago(WEEK_MS), fresh.now().ago(WEEK_MS), "a clock was wrong then");
}

#[test]
fn alone_a_slow_start_refuses_nothing_that_is_older_than_the_disk() {
    let mut slow = Rig::start(-2 * HOUR_MS, &[]);
    slow.time.last_ran(&[T - DAY_MS, T - MINUTE_MS], 0);
    slow.pass(2 * CLOCK_FOLLOWED_MS);
    assert_eq!((slow.off(), slow.now().latest_ms), (-2 * HOUR_MS, slow.right() - MINUTE_MS));
    slow.others.push(-2 * HOUR_MS);
    slow.pass(LOOK_MS);
    assert_eq!(slow.now().latest_ms, slow.now().wall_ms, "another clock knows better than a date");
}

#[test]
fn clocks_that_jump_together_are_not_believed_at_once() {
    let mut rig = Rig::run(0, &[0, 0]);
    (rig.own, rig.others) = (8 * DAY_MS, vec![8 * DAY_MS; 2]);
    rig.pass(CLOCK_FOLLOWED_MS);
    assert!(rig.off() == 0 && !rig.drops(DAY_MS));
    rig.pass(LOOK_MS);
    assert!(rig.off() == 8 * DAY_MS && !rig.drops(DAY_MS), "and delete nothing then");
}

#[test]
fn who_was_cut_off_with_a_wrong_clock_goes_by_the_others_at_once() {
    let mut rig = Rig::run(0, &[0, 0]);
    rig.own = 8 * DAY_MS;
    let others = std::mem::take(&mut rig.others);
    rig.pass(2 * CLOCK_FOLLOWED_MS);
    assert_eq!(rig.off(), 8 * DAY_MS);
    rig.others = others;
    rig.pass(LOOK_MS);
    assert!(rig.off() == 0 && rig.now().is_apart);
}

#[test]
fn what_was_said_while_it_stood_still_is_not_heard() {
    let mut rig = Rig::start(0, &[0, 0]);
    rig.pass(LOOK_MS);
    rig.mono_ms += 120_000;
    for node in [2, 3] {
        rig.time.heard(NodeId(node), rig.right() - 120_000, rig.mono_ms);
    }
    rig.time.look(rig.right(), rig.mono_ms);
    assert!(rig.off() == 0 && !rig.now().is_apart);
    rig.pass(2 * STOOD_STILL_MS);
    assert!(rig.off() == 0 && rig.time.apart().is_none());
}

#[test]
fn a_clock_that_stands_apart_is_told_and_whether_others_speak_against_it() {
    let mut rig = Rig::run(0, &[0, 0]);
    rig.own = -2 * HOUR_MS;
    rig.pass(LOOK_MS);
    assert_eq!(rig.time.apart(), Some(Apart { ahead_ms: -2 * HOUR_MS, confirmed: true }));
    rig.own = 0;
    rig.pass(2 * CLOCK_FOLLOWED_MS);
    assert_eq!((rig.time.apart(), rig.time.take_followed()), (None, None));

    let mut alone = Rig::run(0, &[]);
    alone.own = DAY_MS;
    alone.pass(LOOK_MS);
    assert_eq!(alone.time.apart(), Some(Apart { ahead_ms: DAY_MS, confirmed: false }));
    alone.pass(CLOCK_FOLLOWED_MS);
    assert_eq!((alone.time.apart(), alone.time.take_followed()), (None, Some(DAY_MS)));
    assert_eq!(alone.time.take_followed(), None, "once");
}

#[test]
fn a_date_that_lies_back_leaves_out_what_was_skipped() {
    let now = Now { skipped_ms: 1000, skipped_until_ms: 5000, ..Now::at(5500, 0) };
    assert_eq!((now.ago(0), now.ago(500), now.ago(501)), (5500, 5000, 3999));
    assert_eq!(now.moved_to(100).ago(600), 5000);
}

#[test]
fn a_disk_whose_newest_dates_are_a_moment_ahead_speaks_for_the_own_clock() {
    let mut rig = Rig::start(0, &[-8 * DAY_MS]);
    rig.time.last_ran(&[T + 2000, T + 1500], 0);
    rig.pass(1000);
    assert_eq!(rig.off(), 0, "the other clock is wrong");
}
