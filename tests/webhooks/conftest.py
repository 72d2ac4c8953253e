"""Keeps the workers' client libraries away from Google."""

from tests.testbed import offline

offline.isolate()
