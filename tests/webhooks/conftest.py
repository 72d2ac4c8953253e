"""Keeps the workers' client libraries away from Google."""

from testbed import offline

offline.isolate()
