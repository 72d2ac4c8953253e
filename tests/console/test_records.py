"""Browsing, searching, tailing and producing records."""

import json

from playwright.sync_api import expect

from tests.testbed import PATIENCE

MARKUP = "</pre></td><script>alert(1)</script><img src=x onerror=alert(2)>"


def values(tab):
    return tab.rows("Records").locator("td.value summary")


def test_records_are_paged_from_any_position(tab, site, topic):
    tab.open(f"topics/{topic}")
    tab.shows("No records yet")
    site.produce(topic, range(60))
    tab.open(f"topics/{topic}")
    expect(values(tab)).to_have_text([str(number) for number in range(59, 9, -1)])
    tab.follow("Older records")
    expect(values(tab)).to_have_text([str(number) for number in range(9, -1, -1)])
    assert [json.loads(line)["offset"] for line in tab.download("Download").splitlines()] == list(range(9, -1, -1))
    for fields, first in [
        ({"Start at": "Oldest"}, "0"),
        ({"Start at": "Offset", "Offset": "57"}, "57"),
        ({"Start at": "Time", "Time (UTC)": "-1h"}, "0"),
    ]:
        tab.fill(fields)
        tab.press("Search")
        expect(values(tab).first).to_have_text(first)


def test_a_search_covers_keys_values_and_headers(tab, site, topic):
    site.produce(topic, ["in the key"], "-k", "needle")
    site.produce(topic, ["in a header"], "-H", "trace=needle")
    site.produce(topic, ["a needle", '{"customer":{"id":42}}', *["hay"] * 10])
    tab.open(f"topics/{topic}")
    for fields, found in [
        ({"Search for": "needle"}, ["a needle", "in a header", "in the key"]),
        ({"Look in": "Headers"}, ["in a header"]),
        ({"Search for": "^ne+dle$", "Match": "Regular expression", "Look in": "Key"}, ["in the key"]),
        ({"Search for": "customer.id = 42", "Match": "Field = value", "Look in": "Anywhere"}, ['{"customer":{"id":42}}']),
    ]:
        tab.fill(fields)
        tab.press("Search")
        expect(values(tab)).to_have_text(found)
        tab.shows("Scanned 14 of 14 offsets")
    tab.fill({"Search for": "(", "Match": "Regular expression"})
    tab.press("Search")
    expect(tab.page.get_by_role("alert")).to_contain_text("regular expression")


def test_a_search_finds_text_that_json_has_escaped(tab, site, topic):
    site.produce(topic, [json.dumps({"id": number, "name": "José 😀"}) for number in range(30)] + ['{"name": "Jose"}'])
    tab.open(f"topics/{topic}")
    for text, written in [("José", r"Jos\u00e9"), ("😀", r"\ud83d\ude00")]:
        tab.fill({"Search for": text})
        tab.press("Search")
        expect(values(tab).locator("mark")).to_have_text([written] * 30)


def test_the_end_of_a_long_key_is_visible(tab, site, topic):
    site.produce(topic, ["value"], "-k", "tenants/acme/" * 30 + "order-0017")
    # The text of a cell includes what its style cuts off, so this measures where the last characters are.
    is_end_visible = """cell => {
        const end = document.createRange();
        end.selectNodeContents(cell.querySelector("a").lastChild);
        const [text, box] = [end.getBoundingClientRect(), cell.getBoundingClientRect()];
        return end.toString().endsWith("order-0017") && box.left <= text.left && text.right <= box.right;
    }"""
    for width, query in [(1280, ""), (800, ""), (375, ""), (1280, "?q=tenants")]:
        tab.page.set_viewport_size({"width": width, "height": 700})
        tab.open(f"topics/{topic}{query}")
        assert tab.rows("Records").locator("td.key").evaluate(is_end_visible), width


def test_values_get_the_width_that_short_keys_leave(tab, site, topic):
    site.produce(topic, ["value"], "-k", "car-7")
    tab.open(f"topics/{topic}")
    key, value = (tab.rows("Records").locator(cell).bounding_box()["width"] for cell in ("td.key", "td.value"))
    assert value > 4 * key
    assert tab.rows("Records").locator("td.key").evaluate("cell => cell.scrollWidth <= cell.clientWidth")


def test_a_highlighted_match_is_visible(tab, site, topic):
    site.produce(topic, ["x" * 55 + " pin " + "y" * 300, "x" * 300 + " pin"], "-k", "tenants/acme/" * 5)
    site.produce(topic, ["value"], "-k", "tenants/acme/" * 5 + "pin" + "/tenants/acme" * 5)
    # Text that a style has cut off is not under the pointer.
    is_visible = """mark => {
        mark.scrollIntoView({ block: "center", inline: "nearest" });
        for (let box = mark; box; box = box.parentElement) box.scrollLeft = 0;
        const { left, right, top, height } = mark.getBoundingClientRect();
        return [left + 1, right - 1].every((x) => document.elementFromPoint(x, top + height / 2) === mark);
    }"""
    tab.open(f"topics/{topic}?q=pin")
    marks = tab.main.locator("mark")
    expect(marks).to_have_count(3)
    for width in 1280, 900, 375:
        tab.page.set_viewport_size({"width": width, "height": 700})
        assert [mark.evaluate(is_visible) for mark in marks.all()] == [True] * 3, width

    is_space_kept = """mark => {
        const [text, space] = [mark.previousSibling.firstChild.lastChild, document.createRange()];
        space.setStart(text, text.length - 1);
        space.setEnd(text, text.length);
        const { width, right } = space.getBoundingClientRect();
        return width > 0 && Math.abs(right - mark.getBoundingClientRect().left) < 1;
    }"""
    assert marks.last.evaluate(is_space_kept)


def test_the_label_of_a_format_is_not_cut_off(tab, site, topic):
    site.must("schema", "register", f"{topic}-value", "-", stdin=b'"string"')
    tab.open(f"topics/{topic}/produce")
    tab.reload_until("version 1")
    fits = """select => {
        const width = select.offsetWidth;
        select.style.cssText = "position: absolute; width: max-content";
        return width >= select.offsetWidth;
    }"""
    assert tab.field("Value format").evaluate(fits)


def test_a_key_leads_to_its_history(tab, site, topic):
    key = f"../%2F {MARKUP}"
    site.produce(topic, ["first", "second"], "-k", key)
    site.produce(topic, ["other"], "-k", "car-7")
    tab.open(f"topics/{topic}")
    tab.fill({"Search for": key, "Match": "Exact key"})
    tab.press("Search")
    expect(values(tab)).to_have_text(["Current second", "first"])
    expect(tab.field("Key")).to_have_value(key)
    expect(tab.main.locator("img, script")).to_have_count(0)

    tab.follow("Records")
    tab.follow("car-7")
    expect(values(tab)).to_have_text(["Current other"])
    tab.fill({"Key": "car"})
    tab.press("Search")
    tab.shows("No record has this key")


def test_a_record_keeps_its_exact_numbers_and_bytes(tab, site, topic):
    producer, binary = site.producer(), bytes(range(256))
    producer.produce(topic, b'{"id":18446744073709551615}')
    producer.produce(topic, binary, key=b"\xff\x00", headers=[("h", b"\xfe")])
    assert producer.flush(PATIENCE) == 0
    tab.open(f"topics/{topic}")
    values(tab).last.click()
    tab.follow("Open record")
    tab.shows('"id": 18446744073709551615')

    tab.open(f"topics/{topic}/record?partition=0&offset=1")
    tab.shows("00 01 02 03")
    assert (tab.download("Download the key"), tab.download("Download the value")) == (b"\xff\x00", binary)
    tab.follow("Send again")
    tab.press("Produce record")
    _, original, copy = map(json.loads, site.must("consume", topic, "-e", "-f", "json").splitlines())
    assert {**copy, "offset": 1, "timestamp": 0} == {**original, "timestamp": 0}


def test_markup_stays_text_from_the_form_to_the_live_tail(tab, site, topic):
    tab.open(f"topics/{topic}")
    tab.follow("Produce record")
    tab.fill({"Key": MARKUP, "Value": MARKUP, "Headers": f"<b>={MARKUP}"})
    tab.press("Produce record")
    tab.page.reload()
    tab.shows(MARKUP)
    assert site.values(topic) == [MARKUP], "a reload does not produce the record again"

    tab.open(f"topics/{topic}")
    tab.page.get_by_role("button", name="Live tail").click()
    site.produce(topic, [MARKUP], "-k", MARKUP)
    expect(values(tab)).to_have_text([MARKUP, MARKUP])
    tab.fill({"Search for": MARKUP})
    tab.press("Search")
    expect(values(tab)).to_have_count(2)
    expect(tab.main.locator("img, script")).to_have_count(0)


def test_the_live_tail_shows_each_matching_record_once(tab, site, topic):
    tab.open(f"topics/{topic}?q=keep")
    tail = tab.page.get_by_role("button", name="Live tail")
    tail.click()
    site.produce(topic, ["keep 1", "drop"])
    expect(values(tab)).to_have_text(["keep 1"])
    tail.click()
    site.produce(topic, ["keep 2"])
    tail.click()
    site.produce(topic, ["keep 3"])
    expect(values(tab)).to_have_text(["keep 3", "keep 2", "keep 1"])


def test_a_form_above_the_limit_gets_an_error_page(tab, site, topic):
    tab.open(f"topics/{topic}/produce")
    tab.field("Value").evaluate("field => { field.hidden = true; field.value = 'x'.repeat(5 << 20); }")
    tab.press("Produce record")
    tab.shows("The form is too large")
    assert site.values(topic) == []


def test_pages_and_forms_work_without_scripts(admin_tab, site, topic):
    tab = admin_tab(java_script_enabled=False)
    tab.open(f"topics/{topic}/produce")
    tab.field("Value").fill("plain")
    tab.press("Produce record")
    tab.follow("Open topic")
    expect(values(tab)).to_have_text(["plain"])
    expect(tab.page.get_by_role("button", name="Live tail")).to_be_hidden()
