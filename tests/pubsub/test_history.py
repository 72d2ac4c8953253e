"""The checker finds each kind of violation, and allows what Pub/Sub allows."""

import pytest

from tests.pubsub.history import History


def history_of(*events):
    history = History()
    for event in events:
        history.add(f"driver {event}")
    return history


@pytest.mark.parametrize(
    "violation, events",
    [
        ("before number 1", ["ack ordered 2 k k:2 k:2", "ack ordered 1 k k:1 k:1"]),
        ("redelivered", ["ack once 1 k k:1 k:1", "confirmed once 1", "ack once 1 k k:1 k:1"]),
        ("redelivered", ["confirmed once 1", "held once 1", "ack once 1 k k:1 k:1", "ack once 1 k k:1 k:1"]),
        ("two acknowledgements", ["confirmed once 1", "confirmed once 1"]),
        ("belongs to both", ["published topic 1 k:1", "ack plain 1 k k:2 k:2"]),
        ("altered", ["ack plain 1 other k:1 k:1"]),
        ("altered", ["ack plain 1 k k:1 other"]),
    ],
)
def test_a_violation_is_found(violation, events):
    [found] = history_of(*events).violations
    assert violation in found


def test_a_message_that_was_only_nacked_is_missing():
    history = history_of("published topic 3 k:3!", "nack plain 3 k k:3! k:3!", "ack once 3 k k:3! k:3!")
    assert (history.missing("plain"), history.missing("once")) == (["k:3!"], [])


def test_errors_and_incomplete_events_are_failures():
    assert len(history_of("failed plain the subscriber stopped", "ack plain 1 k:1 k:1").failures) == 2


def test_unconfirmed_messages_may_be_redelivered():
    history = history_of(*["ack ordered-once 1 k k:1 k:1", "ack ordered-once 2 k k:2 k:2"] * 2)
    assert not history.violations and not history.failures
