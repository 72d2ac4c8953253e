"""Consumer groups and transactions."""

from urllib.parse import quote

from confluent_kafka import Consumer
from playwright.sync_api import expect

from tests.testbed import PATIENCE, wait_until

# Characters that mean something in HTML, in a URL and in a shell.
AWKWARD = "<img src=x onerror=alert(1)> a/b?c=d&e#f 'g\" $h ü"


def test_a_group_shows_its_members_and_lag(tab, site, topic):
    site.produce(topic, range(10))
    settings = {"group.id": AWKWARD, "client.id": "<b>client</b>", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer({**site.kafka_settings(), **settings, "log_level": 0})
    consumer.subscribe([topic])
    first = wait_until("a record arrives", lambda: (message := consumer.poll(1)) is not None and not message.error() and message)
    consumer.commit(first, asynchronous=False)

    tab.open("groups")
    tab.reload_until(AWKWARD)
    tab.follow(AWKWARD)
    expect(tab.page.get_by_role("heading", level=1)).to_have_text(AWKWARD)
    expect(tab.rows("Members")).to_contain_text("<b>client</b>")
    expect(tab.rows("Partitions").get_by_role("cell", name="9", exact=True)).to_be_visible()
    # The script loads the explanation, which takes a while for a new group.
    expect(tab.main.locator("[data-pending]")).to_have_count(0)
    tab.follow(f"{topic}:0")
    expect(tab.rows("Records")).to_have_count(9)
    tab.open(f"topics/{topic}/groups")
    tab.reload_until(AWKWARD)
    consumer.close()


def test_offsets_are_reset_and_the_group_is_deleted(tab, site, topic):
    group = f"reset {AWKWARD}"
    site.produce(topic, range(10))
    site.must("group", "seek", group, "--to", "end", "--topic", topic, "--execute")
    tab.open(f"group?id={quote(group)}")
    tab.follow("Reset offsets")
    tab.fill({"New position": "Forwards or backwards", "Number of records": "-3"})
    tab.press("Preview")
    tab.shows("reads 3 records again")
    tab.confirm(group, "Reset offsets")
    assert site.must("consume", topic, "-e", "-g", group).split() == [b"7", b"8", b"9"]

    tab.follow("Back to the group")
    tab.follow("Delete group")
    tab.confirm(group, "Delete group")
    tab.shows("Deleted group")
    assert group not in str(site.json("group", "list"))


def test_an_open_transaction_is_found_and_aborted(tab, site, topic):
    producer = site.producer({"transactional.id": AWKWARD, "transaction.timeout.ms": 900_000})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(topic, b"uncommitted")
    assert producer.flush(PATIENCE) == 0
    site.produce(topic, ["behind it"])
    tab.open(f"topics/{topic}")
    tab.follow("Include uncommitted records")
    expect(tab.rows("Records")).to_have_count(2)

    tab.follow("Transactions")
    tab.follow(AWKWARD)
    tab.shows(topic)
    tab.follow("Abort transaction")
    tab.confirm(AWKWARD, "Abort transaction")
    tab.follow("Back to transactions")
    tab.reload_until("No open transactions")
    wait_until("consumers pass the transaction", lambda: site.values(topic) == ["behind it"])
