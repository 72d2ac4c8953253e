"""CSV and JSON exports become tables."""

import json
import re
import shlex
from datetime import date
from decimal import Decimal
from pathlib import Path

GUIDE = Path(__file__).parents[2] / "docs/guides/csv.md"


def test_the_guide_leads_from_an_export_to_its_sum(lake):
    page = GUIDE.read_text(encoding="utf-8")
    # The first block of each language belongs to this example.
    blocks = dict(reversed(re.findall(r"```(\w+)\n(.*?)```", page, re.DOTALL)))
    export = blocks["csv"].replace("\n", "\r\n").encode()
    script = blocks["sh"].replace(" < orders.csv", "").replace(" orders", f" {lake.topic}")
    create, preview, produce, load, query = (shlex.split(line)[1:] for line in script.splitlines())
    lake.broker.must(*create)
    for command in (preview, produce, produce):
        lake.broker.must(*command, stdin=export)
    lake.call(load[0], *load[2:])
    with lake.duckdb() as connection:
        [(total,)] = connection.execute(query[-1].replace("caudal-lake/caudal/orders", lake.location)).fetchall()
    assert total == Decimal("1224.99")
    assert f"The sum is {total}" in page
    rows = sorted(lake.rows("Order ID", "Date", "Postcode", "_rest"))
    assert rows == [(1001, date(2026, 3, 1), "02134", None), (1002, date(2026, 3, 14), "90210", None)]


def test_exports_need_no_declarations(lake):
    lake.create()
    export = '\ufeffCode,Total,Note\r\n90210,5,"Two\nlines"\r\n02134,19.99,\r\n10001,N/A,"a, b"'
    lake.broker.must("produce", lake.topic, "--input", "csv", stdin=export.encode())
    lake.broker.must("produce", lake.topic, "--input", "json", stdin=json.dumps([{"Total": 0.5}], indent=2).encode())
    lake.load()
    assert lake.rows("Code", "Total", "Note") == [("90210", 5, "Two\nlines"), ("02134", 19.99, None), ("10001", None, "a, b"), (None, 0.5, None)]


def load_csv(lake, export, *options):
    lake.broker.must("produce", lake.topic, "--input", "csv", stdin=export.encode())
    return lake.load(*options)


def test_headers_and_declarations_in_another_case_share_a_column(lake):
    lake.create()
    declared = ["--column", "total=decimal(12,2)", "--column", "No. of items=int", "--column", "Ordr=int"]
    log = load_csv(lake, "Order,Total,No. of items\n1,10.00,3\n2,5.00,4\n", *declared)
    [warning] = [line for line in log.splitlines() if "matches no field" in line]
    assert "'Ordr'" in warning and "the nearest name is 'Order'" in warning
    load_csv(lake, "order,TOTAL,no. of items\n3,7.00,5\n")
    assert lake.rows("Order", "total", "No_ of items") == [(1, 10, 3), (2, 5, 4), (3, 7, 5)]
    assert (lake.types()["total"], lake.types()["No_ of items"]) == ("decimal(12, 2)", "int")
    assert "the nearest name is 'total'" in lake.load("--column", "ORDER=int", "--column", "Totals=int")
    assert lake.types()["Order"] == "int"


def test_a_column_of_dashes_takes_the_type_of_later_values(lake):
    lake.create()
    lake.produce({"Refund": "-", "Note": "-"}, {"Refund": "", "Note": "--"})
    lake.load()
    log = load_csv(lake, "Refund,Note\n2.50,late\n")
    assert lake.rows("Refund", "Note") == [(None, "-"), (None, "--"), (2.5, "late")]
    assert 'column "Refund": the value is only in _rest in 2 rows' in log
