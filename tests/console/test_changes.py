"""What a key press or a click in the form of a change does."""

from playwright.sync_api import expect


def test_enter_in_the_key_field_only_previews(tab, site):
    site.must("topic", "create", "profiles", "-c", "cleanup.policy=compact")
    site.produce("profiles", ["current"], "-k", "ana")
    tab.open("topics/profiles/produce")
    tab.field("Key").fill("ana")
    tab.field("Key").press("Enter")
    tab.shows("Its value is empty, and replaces the current value of its key")
    assert site.values("profiles") == ["current"]


def test_a_copy_goes_to_the_partition_of_its_new_key(tab, site):
    site.must("topic", "create", "copies", "-p", "2")
    site.produce("copies", ["original"], "-k", "ana")
    original = site.must("consume", "copies", "-e", "-f", "%p").decode()
    tab.open(f"topics/copies/record?partition={original}&offset=0")
    tab.follow("Send again")
    tab.fill({"Key": "max"})
    tab.press("Produce record")
    tab.shows(f"Produced the record to partition {1 - int(original)} ")


def test_a_second_click_on_retry_does_not_retry_the_next_letter(tab, site, topic):
    site.must("queue", "create", "clicked", "--topic", topic)
    site.produce(topic, ["first", "second"])
    site.caudal("consume", "--queue", "clicked", "-n", "2", "--exec", "exit 65")
    tab.open("queue/dead-letters?id=clicked")
    tab.reload_until("0@1")
    tab.follow("Retry 0@0")
    expect(tab.rows("Dead letter")).to_contain_text("first")
    tab.press("Retry")
    tab.shows("Retried 1 dead letter")

    # Wherever the pointer rests on the list, a click there can only open a preview.
    expect(tab.main.locator("form")).to_have_count(0)
    tab.follow("Retry 0@1")
    expect(tab.rows("Dead letter")).to_contain_text("second")
    assert site.values("clicked.redriven") == ["first"]
