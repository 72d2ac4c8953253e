"""Queues."""

import json
import shlex
from urllib.parse import quote

from playwright.sync_api import expect

from tests.console.test_groups import AWKWARD


def figure(tab, label):
    return tab.main.locator(f'dt:text-is("{label}") + dd')


def test_a_queue_shows_its_progress(tab, site, topic):
    queue, failed = f"jobs {AWKWARD}", f"{topic}-failed"
    site.must("topic", "create", failed)
    site.must("queue", "create", queue, "--topic", topic, "-c", f"errors.deadletterqueue.topic.name={failed}")
    site.produce(topic, range(3))
    site.must("consume", "--queue", queue, "-n", "3")
    site.produce(topic, range(7))

    tab.open("queues?q=JOBS&sort=lag")
    expect(tab.rows("Queues").locator(".number")).to_have_text(["–", "7", "0", "0", "0", "7"])
    tab.open("queues?q=absent")
    tab.shows("No queue matches the filter")
    tab.open(f"topics/{failed}/queues")
    tab.shows("No queues to show")
    tab.open(f"topics/{topic}/queues")
    tab.follow(queue)
    expect(tab.page.get_by_role("heading", level=1)).to_have_text(queue)
    expect(figure(tab, "Lag")).to_have_text("7")
    expect(tab.main.locator(".figures dt")).to_have_text(["Ready", "Leased", "Retrying", "Dead letters"])
    expect(figure(tab, "Ready")).to_have_text("7for a worker")
    expect(figure(tab, "Accepted")).to_have_text("3")
    expect(figure(tab, "Owner")).not_to_be_empty()
    expect(tab.main.get_by_role("status").first).to_contain_text("receiver")
    expect(tab.rows("Settings").filter(has_text="deadletterqueue")).to_contain_text(failed)
    tab.page.set_viewport_size({"width": 375, "height": 700})
    assert tab.page.evaluate("document.documentElement.scrollWidth") <= 375

    tab.follow(f"{topic}:0")
    expect(tab.rows("Records")).to_have_count(7)
    tab.open(f"queue?id={quote(queue)}")
    tab.follow("Dead letters")
    tab.shows("No dead letters wait")
    tab.follow("Open the topic")
    expect(tab.page.get_by_role("heading", level=1)).to_have_text(failed)


def test_a_queue_is_moved_and_deleted(tab, site, topic):
    queue = f"moved {AWKWARD}"
    site.must("queue", "create", queue, "--topic", topic)
    site.produce(topic, range(10))
    tab.open(f"queue?id={quote(queue)}")
    tab.follow("Seek")
    tab.fill({"New position": "The end"})
    tab.press("Preview")
    expect(tab.rows("Partitions")).to_contain_text("+10")
    tab.confirm(queue, "Seek")
    tab.follow("Back to the queue")
    expect(figure(tab, "Lag")).to_have_text("0")

    tab.follow("Seek")
    tab.fill({"New position": "A time", "Time": "-1h"})
    tab.press("Preview")
    site.must(*shlex.split(tab.equivalent_command())[1:])
    tab.follow("Cancel")
    expect(figure(tab, "Lag")).to_have_text("10")

    tab.follow("Delete queue")
    site.must("queue", "delete", queue, "--yes")
    site.must("queue", "create", queue, "--topic", topic)
    tab.confirm(queue, "Delete queue")
    tab.shows("the preview was out of date")
    tab.confirm(queue, "Delete queue")
    tab.shows("Deleted queue")
    assert tab.page.goto(f"{site.url}queue?id={quote(queue)}").status == 404


def test_a_queue_is_created_and_shows_its_dead_letters(tab, site, topic):
    queue, failed = f"new {AWKWARD}", f"{topic}-dead"
    site.must("topic", "create", failed)
    tab.open(f"topics/{topic}/queues")
    tab.follow("Create queue")
    tab.fill({"Name": queue, "Order": "By key", "Dead letter topic": "absent", "Attempts": "2"})
    tab.press("Preview")
    tab.shows("absent")
    tab.fill({"Dead letter topic": failed})
    tab.press("Preview")
    tab.shows("You become its owner")
    assert shlex.split(tab.equivalent_command())[3:] == [queue, "--topic", topic, "--order", "key", "--dead-letter-topic", failed, "--max-attempts", "2"]
    tab.press("Create queue")
    tab.follow("Open queue")
    site.produce(topic, ["job"])
    site.caudal("consume", "--queue", queue, "-n", "1", "--exec", "echo no such user >&2; exit 65")
    tab.reload_until("Dead letters that wait")
    tab.follow("Dead letters")
    tab.reload_until("job")
    tab.follow("0@0")
    tab.shows("__dlq.errors.reason", "no such user")


def test_failures_are_retried_singly_and_together(tab, site, topic):
    queue, failed = f"retried {AWKWARD}", f"{topic}-dead"
    site.must("topic", "create", failed)
    site.must("queue", "create", queue, "--topic", topic, "--dead-letter-topic", failed, "--max-attempts", "2", "--backoff", "0s:0s")
    site.produce(topic, ["first", "second", "third", "fourth"])
    site.caudal("consume", "--queue", queue, "-n", "8", "--exec", 'echo "<b>no stock for $(cat)" >&2; exit 1')

    def work():
        return site.must("consume", "--queue", queue, "-e", "--exec", "cat; echo").decode().split()

    tab.open(f"queue?id={quote(queue)}")
    tab.follow("Dead letters")
    tab.reload_until("0@3")
    letters = tab.rows("Dead letters")
    jobs = letters.locator("summary").all_inner_texts()
    assert sorted(jobs) == ["first", "fourth", "second", "third"]
    expect(letters.locator("td:nth-child(3) .hint")).to_have_text(["2 attempts"] * 4)
    expect(letters.locator("td:nth-child(3)")).to_contain_text([f"<b>no stock for {job}" for job in jobs])

    tab.follow("Retry 0@2")
    with tab.page.expect_navigation():
        tab.page.get_by_role("button", name="Retry").dblclick()
    tab.shows("Retried 1 dead letter")
    expect(letters).to_have_count(3)
    assert "/queue/dead-letters?" in tab.page.url
    assert work() == [jobs[2]]

    tab.follow("0@1")
    expect(tab.page.get_by_role("link", name="Send again")).to_have_count(0)
    tab.follow("Retry")
    assert shlex.split(tab.equivalent_command())[1:] == ["queue", "redrive", queue, "--letter", "0@1"]
    tab.press("Retry")
    assert work() == [jobs[1]]

    tab.follow("Retry all")
    tab.shows("This retries 2 dead letters")
    tab.press("Retry")
    tab.follow("Back to dead letters")
    tab.shows("No dead letters wait")
    site.must("queue", "redrive", queue)
    assert work() == [jobs[0], jobs[3]]


def test_failed_jobs_are_found_and_discarded(tab, site, topic):
    queue, failed = f"discarded {AWKWARD}", f"{topic}-dead"
    site.must("topic", "create", failed)
    site.must("queue", "create", queue, "--topic", topic, "--dead-letter-topic", failed)
    event = json.dumps({"id": "x" * 300, "customer": "Ana"})
    site.produce(topic, [event] * 3, "-H", "webhook_type=<i>issues", "-H", "webhook_action=opened")
    site.caudal("consume", "--queue", queue, "-n", "3", "--exec", "exit 65")

    tab.open()
    tab.reload_until("3 in discarded")
    tab.follow(queue)
    tab.follow("Dead letters")
    tab.reload_until("0@2")
    letters = tab.rows("Dead letters")
    expect(letters.get_by_title("Event type")).to_have_text(["<i>issues · opened"] * 3)
    value = letters.first.locator("summary")
    expect(value).to_contain_text(event[:240])
    assert value.evaluate("value => value.scrollWidth <= value.clientWidth")
    value.click()
    expect(letters.first.get_by_text("Ana")).to_be_visible()
    tab.page.set_viewport_size({"width": 375, "height": 700})
    assert tab.page.evaluate("document.documentElement.scrollWidth") <= 375

    tab.follow("Discard 0@1")
    tab.press("Discard")
    expect(letters).to_have_count(2)
    tab.follow(queue)
    expect(figure(tab, "Dead letters")).to_have_text("2to retry or discard")
    tab.follow("2")
    tab.follow("Discard all")
    assert shlex.split(tab.equivalent_command())[1:] == ["queue", "discard", queue, "--all"]
    tab.confirm(queue, "Discard")
    tab.follow("Back to dead letters")
    tab.shows("No dead letters wait")
    assert len(site.values(topic)) == 3


def test_scheduled_jobs_wait_without_lag(tab, site, topic):
    site.must("topic", "create", "due")
    site.must("queue", "create", "timer", "--topic", topic, "--forward-to", "due")
    site.produce(topic, range(5), "--deliver-at", "+3d")
    tab.open("queue?id=timer")
    expect(figure(tab, "Lag")).to_have_text("0")
    expect(figure(tab, "Waiting")).to_have_text("5until they are due in due")
    expect(tab.main.locator(".figures dt")).to_have_text(["Waiting", "Late", "Dead letters"])
    expect(tab.rows("Partitions")).to_have_count(1)
    tab.open("queues?q=timer")
    expect(tab.rows("Queues").locator(".number").first).to_have_text("5")


def test_a_queue_with_delays_lists_its_waiting_jobs(tab, site, topic):
    site.must("queue", "create", "reminders", "--topic", topic, "--delays")
    site.produce(topic, ["<i>remind"], "--deliver-at", "2099-03-01T08:00:00Z")
    tab.open("queue?id=reminders")
    expect(figure(tab, "Waiting")).to_have_text("1until they are due")
    tab.follow("Waiting jobs")
    expect(tab.rows("Waiting jobs")).to_contain_text(["2099-03-01 08:00:00"])
    tab.shows("<i>remind")
