"""Decoded records, and the pages of the schema registry."""

import json

from playwright.sync_api import expect

from tests.console.test_records import MARKUP, values


def test_records_are_decoded_and_link_to_their_schema(tab, site, topic):
    subject, fields = f"{topic}-value", [{"name": "id", "type": "long"}, {"name": "note", "type": "string", "doc": MARKUP}]
    ids = []
    for more in [], [{"name": "count", "type": "int", "default": 0}]:
        schema = {"type": "record", "name": "Order", "fields": fields + more}
        ids.append(json.loads(site.must("schema", "register", subject, "-", "--json", stdin=json.dumps(schema).encode()))["id"])
    records = [json.dumps({"id": number, "note": MARKUP}, separators=(",", ":")) for number in (41, 42)]
    site.produce(topic, ["007fffffff02"], "-f", r"%v{hex}\n")
    site.produce(topic, records, "--subject", f"{subject}@1")
    tab.open(f"topics/{topic}")
    tab.reload_until('"id":42')
    expect(values(tab)).to_have_text([*reversed(records), "hex 00 7f ff ff ff 02"])
    tab.shows("Not decoded")
    tab.open(f"topics/{topic}?match=field&q=id%3D42")
    expect(values(tab)).to_have_text(records[1:])
    tab.shows("searched as bytes: 1")
    tab.follow("2")
    assert tab.download("Download the value").startswith(bytes([0, *ids[0].to_bytes(4, "big"), 84]))
    tab.follow(f"Avro schema {ids[0]}")
    tab.shows(MARKUP, subject)
    tab.follow("Schemas")
    tab.follow(subject)
    tab.shows('"count"', "BACKWARD")
    expect(tab.rows("Versions")).to_have_count(2)


def test_values_without_an_id_are_decoded(tab, site, topic):
    subject = "<b>a/b?c</b>"
    site.must("schema", "register", subject, "-", stdin=b'syntax = "proto3"; message Reading { int32 degrees = 1; }')
    site.must("topic", "alter", topic, "--set", f"schema.subject={subject}")
    site.produce(topic, ["0815"], "-f", r"%v{hex}\n")
    tab.open(f"topics/{topic}?q=degrees")
    # The match is in a box of its own, which separates it from its neighbours in the rendered text.
    tab.reload_until('":21}')
    tab.shows('{"degrees":21}')
    tab.open("schemas?q=a/b")
    tab.follow(subject)
    tab.shows(subject, "int32 degrees = 1;")


def test_a_value_that_two_versions_read_differently_is_not_guessed(tab, site, topic):
    for names in (["qty", "cents"], ["cents", "qty"]):
        schema = {"type": "record", "name": "Order", "fields": [{"name": name, "type": "long"} for name in names]}
        site.must("schema", "register", topic, "-", stdin=json.dumps(schema).encode())
    site.must("topic", "alter", topic, "--set", f"schema.subject={topic}")
    site.produce(topic, ["0408"], "-p", "0", "-f", r"%v{hex}\n")
    tab.open(f"topics/{topic}/record?partition=0&offset=0")
    tab.reload_until("read it differently")


def test_a_schema_is_registered_compared_and_used_by_the_produce_form(tab, site, topic):
    subject, fields = f"{topic}-value", [{"name": "id", "type": "long", "doc": MARKUP}]

    def schema(*more):
        return json.dumps({"type": "record", "name": "Order", "fields": [*fields, *more]}, indent=1)

    tab.open("schemas")
    tab.follow("Register schema")
    tab.fill({"Subject": subject, "Schema": schema()})
    tab.press("Preview")
    tab.shows("first version", MARKUP)
    tab.press("Register schema")
    tab.follow("Open schema")
    tab.follow("New version")
    tab.fill({"Schema": schema({"name": "count", "type": "int"})})
    tab.press("Preview")
    tab.shows("not compatible with version 1", "count")
    tab.fill({"Schema": schema({"name": "count", "type": "int", "default": 1})})
    tab.press("Preview")
    tab.shows("Version 1", "New schema")
    tab.press("Register schema")
    tab.follow("Open schema")
    tab.follow("Compare")
    expect(tab.main.get_by_role("region", name="Version 2")).to_contain_text("count")
    expect(tab.main.get_by_role("region", name="Version 1")).not_to_contain_text("count")
    expect(tab.main.get_by_role("insertion")).to_have_text(["{", '"name": "count",', '"type": "int",', '"default": 1', "}"])
    expect(tab.main.get_by_role("deletion")).to_have_count(0)

    tab.open(f"topics/{topic}/produce")
    tab.fill({"Value": '{"id": 7}'})
    tab.press("Produce record")
    tab.shows("Produced the record", "--encode")
    assert site.must("consume", topic, "-e", "--decode").strip() == b'{"id":7,"count":1}'
    assert site.must("consume", topic, "-e", "-f", "%v{hex}").startswith(b"00")
