"""The checker reports every kind of wrong delivery."""

import pytest

from tests.proxies.order import differences

SENT = ["a/1", "b/2", "a/3"]


@pytest.mark.parametrize(
    ("received", "may_repeat", "found"),
    [
        ("b/2 a/1 a/3", False, []),
        ("a/1 a/3 a/1 b/2 a/3", True, []),
        ("a/1 a/1 b/2 a/3", False, ["expected a/3, but got a/1"]),
        ("a/3 a/1 a/3 b/2", True, ["expected a/1, but got a/3"]),
        ("a/1", True, ["expected a/3, but got nothing", "expected b/2, but got nothing"]),
        ("a/1 b/2 a/3 c/4", True, ["expected nothing, but got c/4"]),
    ],
)
def test_only_complete_and_ordered_deliveries_pass(received: str, may_repeat: bool, found: list[str]) -> None:
    assert differences(SENT, received.split(), may_repeat) == found
