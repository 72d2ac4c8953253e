"""The pages of topics, and their changes."""

import shlex

from playwright.sync_api import expect

from tests.testbed import wait_until


def test_a_topic_is_created_listed_and_described(tab, site):
    tab.open("topics")
    tab.follow("Create topic")
    tab.fill({"Name": "not valid!", "Partitions": "3", "Retention": "2d"})
    tab.press("Create topic")
    expect(tab.page.get_by_role("alert")).to_contain_text("not valid!")
    tab.fill({"Name": "invoices"})
    tab.press("Preview")
    assert site.run("topic", "describe", "invoices")[0] != 0
    tab.press("Create topic")
    tab.shows("Created topic invoices with 3 partitions")
    assert tab.equivalent_command() == "caudal topic create invoices --partitions 3 --config retention.ms=2d"

    tab.follow("Topics")
    tab.reload_until("invoices")
    tab.field("Filter topics").fill("INVOI")
    tab.field("Filter topics").press("Enter")
    tab.page.wait_for_url("**q=INVOI*")
    expect(tab.rows("Topics")).to_have_count(1)
    tab.follow("invoices")
    tab.follow("Partitions")
    expect(tab.rows("Partitions")).to_have_count(3)
    tab.follow("Settings")
    expect(tab.rows("Settings").filter(has_text="172800000")).to_contain_text("retention.ms")


def test_a_setting_is_changed_and_partitions_are_added(tab, site, topic):
    site.produce(topic, range(10))
    tab.open(f"topics/{topic}/settings")
    tab.follow("Edit retention.ms")
    tab.fill({"retention.ms": "1h"})
    tab.press("Preview")
    tab.shows("loses about 10 of its 10 records")
    tab.confirm(topic, "Change setting")
    tab.follow("Back to settings")
    tab.reload_until("3600000")

    tab.follow("Partitions")
    tab.follow("Add partitions")
    tab.fill({"Partitions to add": "2"})
    tab.press("Preview")
    tab.press("Add partitions")
    tab.shows("for a total of 3")
    wait_until("there are three", lambda: len(site.json("cluster", "partitions", topic)["partitions"]) == 3)


def test_a_trim_needs_the_name_and_equals_its_command(tab, site, topic):
    site.produce(topic, range(10))
    for offset in (4, 7):
        tab.open(f"topics/{topic}/settings")
        tab.follow("Trim records")
        tab.fill({"Delete records before": "An offset", "Offset": str(offset), "Partition": "0"})
        tab.press("Preview")
        if offset == 4:
            tab.shows("This permanently deletes 4 records")
            tab.confirm("another", "Trim records")
            tab.shows("does not match")
            assert len(site.values(topic)) == 10
            tab.confirm(topic, "Trim records")
        else:
            site.must(*shlex.split(tab.equivalent_command())[1:], "--yes")
        assert site.values(topic) == [str(number) for number in range(offset, 10)]


def test_a_deletion_spares_a_topic_that_was_created_again(tab, site, topic):
    tab.open(f"topics/{topic}/settings")
    tab.follow("Delete topic")
    site.must("topic", "delete", topic, "--yes")
    site.must("topic", "create", topic)
    site.produce(topic, ["new"])
    tab.confirm(topic, "Delete topic")
    assert site.values(topic) == ["new"]

    tab.open(f"topics/{topic}/delete")
    tab.confirm(topic, "Delete topic")
    tab.shows(f"Deleted topic {topic}")
    wait_until("the topic is gone", lambda: site.run("topic", "describe", topic)[0] != 0)
