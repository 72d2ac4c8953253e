"""Spark Structured Streaming computes exact session windows although a broker and the job are killed.

Spark's Kafka sink has no transactions, so a session may be written again after the restart, but only with the same value.
"""

import itertools
import random
import signal
from pathlib import Path

from tests.engines.checks import check, say, wait_until
from tests.engines.load import Load
from tests.engines.programs import output

JOB = Path(__file__).with_name("SparkSessions.java")
PACKAGES = "java.lang java.lang.invoke java.io java.net java.nio java.util java.util.concurrent sun.nio.ch sun.util.calendar"
OPENS = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in PACKAGES.split()]
# The job has the same gap.
GAP_SECONDS, USERS, START_SECONDS = 30, 200, 1_700_000_000


def clicks(sessions):
    """Lines `USER=SECONDS`, ten for each second. Counts them in `sessions`, by `USER@START`."""
    rng, latest = random.Random(1), {}
    for number in itertools.count():
        user, at = f"user{rng.randrange(USERS)}", START_SECONDS + number // 10
        session, last = latest.get(user, (None, 0))
        if at - last > GAP_SECONDS:
            session = f"{user}@{at}"
        latest[user] = session, at
        sessions[session] = sessions.get(session, 0) + 1
        yield f"{user}={at}"


def run(brokers, programs):
    # With one partition the clicks arrive in order, so none is late.
    brokers.create("clicks", 1)
    brokers.create("sessions", 2)
    sessions, settings = {}, {"bootstrap.servers": brokers.bootstrap, "checkpoints": programs.directory / "checkpoints"}
    main = programs.compile("spark", JOB)
    job = programs.java("spark", main, settings, options=OPENS)
    load = Load(programs, brokers.topics.producer("clicks"), clicks(sessions))
    brokers.kill_leader("sessions", 100)
    job.stop(signal.SIGKILL)
    say("killed the job")
    job = programs.java("spark", main, settings, options=OPENS)
    brokers.wait_for_records("sessions", 100)
    load.finish()
    # A much later click closes all other sessions.
    last = programs.directory / "last"
    last.write_text(f"last={START_SECONDS + load.count + 3600}\n")
    output(*brokers.topics.producer("clicks"), "-l", last)
    expected = {session: str(count) for session, count in sessions.items()}
    wait_until(f"the topic has the {len(expected)} sessions of {load.count} clicks", lambda: brokers.topics.state("sessions"), expected)
    job.stop()
    check("no session has two values", len({(record.key, record.value) for record in brokers.topics.read("sessions")}), len(expected))
