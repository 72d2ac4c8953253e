"""What a live tail says about its rows and about itself."""

import json
import signal

from playwright.sync_api import expect

from tests.testbed import PATIENCE
from tests.console.sites import Site


def values(tab):
    """Playwright needs seconds to search 500 rows by role."""
    return tab.page.locator(".records td.value summary")


def toggle(tab):
    tab.page.locator("[data-tail]").click()


def downloaded(tab, link):
    return [json.loads(line)["value"] for line in tab.download(link).splitlines()]


def test_the_count_and_the_download_follow_the_tail(tab, site, topic):
    tab.open(f"topics/{topic}")
    expect(tab.page.get_by_role("link", name="Download")).to_have_count(0)
    toggle(tab)
    site.produce(topic, ["a", "b"])
    expect(tab.page.locator("#results .status b")).to_have_text("2 records.")
    expect(tab.page.locator(".figures dd").first).to_have_text("2")

    toggle(tab)
    site.produce(topic, ["c"])
    assert downloaded(tab, "Download") == ["b", "a"]
    assert downloaded(tab, "Download all") == ["a", "b", "c"]


def test_older_records_begin_where_the_rows_of_a_tail_end(new_tab, tmp_path):
    with Site(tmp_path, 1) as site:
        site.start()
        site.must("topic", "create", "t")
        site.produce("t", range(60))
        tab = new_tab(site)
        tab.open("topics/t")
        older = tab.page.locator("a[rel=next]")
        toggle(tab)
        for start in range(60, 660, 100):
            site.produce("t", range(start, start + 100))
            expect(values(tab).first).to_have_text(str(start + 99))
            expect(older).to_be_visible()

        toggle(tab)
        shown = values(tab).all_text_contents()
        assert len(shown) <= 500 and downloaded(tab, "Download") == shown
        tab.follow("Older records")
        expect(values(tab).first).to_have_text(str(int(shown[-1]) - 1))
        tab.shows(f"{len(shown) + 50} so far")


def test_a_tail_names_an_open_transaction(tab, site, topic):
    status = tab.page.locator("#tail")
    tab.open(f"topics/{topic}")
    toggle(tab)
    producer = site.producer({"transactional.id": topic, "transaction.timeout.ms": 600_000})
    producer.init_transactions(PATIENCE)
    producer.begin_transaction()
    producer.produce(topic, b"pending")
    assert producer.flush(PATIENCE) == 0
    site.produce(topic, ["behind"])
    expect(status).to_contain_text("An open transaction hides the newest 2 offsets")

    producer.commit_transaction(PATIENCE)
    expect(values(tab)).to_have_text(["behind", "pending"])
    expect(status).to_have_text("Live. 2 new records.")


def test_a_tail_is_not_live_while_its_broker_is_frozen(new_tab, tmp_path):
    with Site(tmp_path, 1) as site:
        site.start()
        site.must("topic", "create", "t")
        tab = new_tab(site)
        tab.open("topics/t")
        status = tab.page.locator("#tail")
        toggle(tab)
        expect(status).to_contain_text("Live.")

        # The request's own timeout would say "Retrying".
        site.brokers[0].process.send_signal(signal.SIGSTOP)
        expect(status).to_contain_text("Waiting for the broker to respond.")

        site.brokers[0].process.send_signal(signal.SIGCONT)
        site.produce("t", ["after"])
        expect(status).to_have_text("Live. 1 new record.")
