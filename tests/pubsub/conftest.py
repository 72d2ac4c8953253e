"""Isolates the client libraries before any of them is imported."""

from tests.testbed import offline

offline.isolate()
