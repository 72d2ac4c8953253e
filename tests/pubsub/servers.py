"""The brokers of a test."""

import contextlib
import json
import os
import subprocess

from tests.testbed import in_folder


@contextlib.contextmanager
def running(directory, count, listeners=(), settings=()):
    """A cluster whose brokers keep their ports when they restart. `listeners` names those to enable in addition."""
    with contextlib.closing(in_folder(os.environ["CAUDAL_BIN"], directory, count, settings, listeners)) as brokers:
        brokers.start()
        brokers.wait_until_well()
        try:
            yield brokers
        except Exception:
            print(brokers.tail())
            raise


def java_trust(ca):
    """The environment in which Java trusts a CA."""
    store = ca.with_suffix(".p12")
    subprocess.run(["keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", store, "-storepass", "changeit"], check=True, capture_output=True)
    return {"JDK_JAVA_OPTIONS": f"-Djavax.net.ssl.trustStore={store} -Djavax.net.ssl.trustStorePassword=changeit"}


def lag(brokers, subscription):
    """The unacknowledged messages of a subscription; None during an election."""
    _, project, _, name = subscription.split("/")
    code, out, error = brokers.run("queue", "describe", f"{project}.{name}", "--output", "json")
    if code != 0:
        print(error)
        return None
    return json.loads(out)["lag"]
