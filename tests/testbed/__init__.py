"""Starts brokers and clusters, and waits for conditions. Tests, benchmarks and examples share it: see docs/internals/testing.md."""

from tests.testbed import environment
from tests.testbed.broker import Broker, Door, Remote
from tests.testbed.cluster import Cluster, free_ports, in_folder, loopback_settings
from tests.testbed.waiting import PATIENCE, Broken, TimedOut, wait_until

__all__ = ["PATIENCE", "Broken", "Broker", "Cluster", "Door", "Remote", "TimedOut", "free_ports", "in_folder", "loopback_settings", "wait_until"]

environment.clean()
