"""The names of fields survive, whatever their columns are called."""


def test_nested_keys_that_differ_in_case_stay_distinct(lake):
    lake.create()
    lake.produce({"clicks": {"aB3": 1}}, {"clicks": {"Ab3": 20}})
    assert 'another case are in "clicks.Ab3_2"' in lake.load()
    assert lake.rows("clicks") == [({"aB3": 1, "Ab3_2": None},), ({"aB3": None, "Ab3_2": 20},)]
    lake.load("--column", "clicks=map<string,long>")
    assert lake.rows("clicks", "_rest") == [([("aB3", 1)], None), ([("Ab3", 20)], None)]


def test_a_merge_of_fields_is_logged_once_and_can_be_undone_by_a_query(lake):
    lake.create(2)
    lake.produce({"t": 1})
    lake.load()
    for partition in "01":
        lake.produce({"T": 100}, options=("-p", partition))
    assert lake.load().count('"T" shares the column of "t"') == 1
    lake.produce({"t": 2, "T": 100})
    lake.load()
    assert lake.query("SELECT sum(t) AS n FROM t WHERE (_rest ->> '$._src_names.t') IS NULL").to_pylist() == [{"n": 3}]
    assert lake.status()["only_in_rest"] == {}


def test_lower_case_names_are_remembered_and_change_no_key(lake):
    lake.create()
    lake.produce({"Total": 1, "Clicks": {"aB3": 1}})
    lake.load()
    lake.load("--lowercase-names")
    lake.produce({"Total": 2, "Clicks": {"aB3": 2}, "At": "2026-03-06T12:00:00Z"})
    lake.load("--partition-by", "At")
    assert all(name.islower() for name in lake.table().schema().column_names)
    assert lake.rows("total", "clicks", "_rest") == [(1, {"ab3": 1}, None), (2, {"ab3": 2}, None)]
    lake.load("--column", "clicks=map<string,long>")
    assert lake.rows("clicks") == [([("aB3", 1)],), ([("aB3", 2)],)]
