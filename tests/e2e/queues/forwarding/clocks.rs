//! Delayed delivery on a broker whose clock changes.

use caudal_tests::wrong_clock::WrongClock;

use super::*;

const MINUTE_MS: i64 = 60_000;

/// A broker with the queue `timer`, and a clock that the test sets.
struct Clocked {
    broker: Broker,
    clock: WrongClock,
}

impl Clocked {
    async fn start() -> (Clocked, Timer) {
        let clock = WrongClock::compile();
        let broker = clock.fixture().broker();
        let timer = Timer::create(&broker, &[]).await;
        (Clocked { broker, clock }, timer)
    }

    /// Kills the broker, and starts it with its clock at this time.
    fn restart_at(&mut self, time_ms: i64) -> Timer {
        self.clock.restart_ahead(&mut self.broker, time_ms - now_ms());
        Timer::over(self.broker.channel())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_wait_for_weeks_through_crashes() {
    let (mut broker, timer) = Clocked::start().await;
    let start_ms = now_ms();
    timer.send([1, 10, 30].map(|days| job(&days.to_string(), start_ms + days * DAY_MS))).await;
    timer.rests_with(3).await;
    // The broker restarts an hour before a record is due, and then a moment before.
    for (days, before_ms, count) in
        [(1, 3_600_000, 0), (4, 0, 1), (10, 3_600_000, 1), (10, 1500, 2), (29, 0, 2), (30, 1500, 3)]
    {
        let timer = broker.restart_at(start_ms + days * DAY_MS - before_ms);
        timer.rests_with(3 - count as i64).await;
        assert_eq!(timer.delivered().await, ["1", "10", "30"][..count], "day {days}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_from_a_clock_that_was_ahead_does_not_delay_later_ones() {
    let (mut broker, timer) = Clocked::start().await;
    let start_ms = now_ms();
    let minute = |minutes: i64| start_ms + minutes * MINUTE_MS;

    // All three records enter the rung that holds them for 136.5 minutes.
    timer.send([job("first", minute(200))]).await;
    timer.rests_with(1).await;
    let timer = broker.restart_at(minute(120));
    timer.send([job("ahead", minute(320))]).await;
    timer.rests_with(2).await;
    let timer = broker.restart_at(minute(10));
    timer.send([job("later", minute(160))]).await;
    timer.until(|it| it.totals.unwrap().accepted >= 5).await;
    timer.rests_with(3).await;

    // Its wrong stamp would hold "ahead" until minute 256, and "later" behind it.
    let timer = broker.restart_at(minute(161));
    timer.rests_with(2).await;
    assert_eq!(timer.delivered().await, ["later"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn lateness_is_unknown_behind_a_record_from_a_clock_that_was_ahead() {
    let (mut broker, _) = Clocked::start().await;
    let timer = broker.restart_at(now_ms() + 120 * MINUTE_MS);
    broker.broker.ok("topic delete tasks --yes");
    timer.send([job("overdue", now_ms())]).await;

    let timer = broker.restart_at(now_ms());
    let description =
        timer.until(|it| it.lag == Some(1) && it.forwarding.as_ref().unwrap().waiting == Some(0)).await;
    assert_eq!(description.forwarding.unwrap().late_ms, None);
}
