"""Kafka Streams with `exactly_once_v2` keeps exact totals although a broker and the job are killed."""

from tests.engines.checks import check
from tests.engines.load import Load
from tests.engines.sales import Sales
from tests.engines.streams import JOB, WINDOWS, job_settings, wait_for_totals

OUTPUTS = ("by-product", "by-window")
# As a static member, the next instance need not wait for the session of the killed one to expire.
SETTINGS = {"processing.guarantee": "exactly_once_v2", "main.consumer.group.instance.id": "totals"}


def run(brokers, programs):
    for topic in ("sales", *OUTPUTS):
        brokers.create(topic, 2)
    sales, settings = Sales(), job_settings(brokers, programs.directory / "state") | SETTINGS
    job = programs.java("streams", JOB, settings)
    brokers.wait_for_topic(WINDOWS, "compact,delete")
    load = Load(programs, brokers.topics.producer("sales"), sales)
    brokers.kill_leader(WINDOWS)
    brokers.kill_in_transaction(job, "by-window")
    job = programs.java("streams", JOB, settings)
    brokers.wait_for_records(WINDOWS)
    load.finish()
    wait_for_totals(brokers, sales)
    job.stop()
    for topic in OUTPUTS:
        check(f"{topic} has one total for each sale", len(brokers.topics.read(topic)), sales.count)
    brokers.check_aborted("by-window")
    brokers.clean(WINDOWS)
