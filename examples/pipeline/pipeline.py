"""Runs the pipeline on three brokers, kills one of them, checks every table, and writes the report. run.sh passes the arguments.

usage: python3 -m examples.pipeline.pipeline CAUDAL CAUDAL_LAKE RECOMMENDER JARS DIRECTORY
"""

import json
import shutil
import sys
from collections import Counter
from contextlib import closing
from dataclasses import astuple
from pathlib import Path

from examples.pipeline import expected, report, warehouse
from examples.pipeline.evening import MINUTES, Evening, Subscription, Title, at, encode
from lake.tests.duck import literal
from tests.testbed import Broken, lifeline
from tests.engines import connect, postgres
from tests.engines.brokers import Brokers
from tests.engines.checks import check, say, wait_until
from tests.engines.flink import LOOPBACK, OPENS
from tests.engines.programs import Program, Programs, print_logs
from tests.engines.rest import Api

HERE = Path(__file__).resolve().parent
SEED = 1
# The minutes of the evening at which a broker is killed and restarted.
KILL, RESTART = 40, 80
# Flink's watermarks assume that each database table's changes are in one partition.
TOPICS = {"events": 3, "activity": 3, "sessions": 1, "trending": 1, "alerts": 1, "recommendations": 3}
TOPICS |= {"video.public.titles": 1, "video.public.subscriptions": 1}


def upsert(row: Title | Subscription) -> str:
    columns, values = list(vars(row)), ", ".join(map(literal, astuple(row)))
    return f"INSERT INTO {row.TABLE} VALUES ({values}) ON CONFLICT ({columns[0]}) DO UPDATE SET ({', '.join(columns)}) = ({values});\n"


class Pipeline:
    def __init__(self, brokers: Brokers, programs: Programs, database: postgres.Database) -> None:
        self.brokers, self.programs, self.database, self.evening = brokers, programs, database, Evening(SEED)

    def execute(self, sql: str) -> None:
        script = self.programs.directory / "changes.sql"
        script.write_text(sql)
        code = self.programs.start("psql", *self.database.psql, "--single-transaction", "--file", script).wait()
        if code != 0:
            raise Broken(f"psql exited with {code}")

    def play(self, first: int, end: int) -> None:
        """Writes what happens in these minutes of the evening to PostgreSQL and to the topic `events`."""
        self.execute("".join(upsert(row) for row in self.evening.versions if at(first) <= row.changed_at < at(end)))
        lines = []
        for event in self.evening.events:
            if at(first) <= event["event_time"] < at(end):
                lines.append(f"{event['viewer_id']}\t{encode(event)}\n")
                if event["event_id"] in self.evening.garbled:
                    lines.append(f"{lines[-1][:60]}\n")
        self.brokers.must("produce", "events", "-f", r"%k\t%v\n", stdin="".join(lines).encode())

    def start_debezium(self) -> None:
        api = Api()
        # With the schemas, caudal-lake knows PostgreSQL's types, such as numeric(6, 2).
        worker = {"exactly.once.source.support": "enabled", "value.converter.schemas.enable": "true"}
        connect.start_worker(self.programs, api, connect.worker_settings(self.brokers, self.programs, api) | worker)
        connector = {"name": "video", "topic.prefix": "video", "exactly.once.support": "required"}
        api.call("PUT", "/connectors/video/config", connect.connector_settings(self.database) | connector)
        # A snapshot that is taken later would lack the rows' first versions.
        wait_until("Debezium has taken its snapshot", lambda: bool(self.brokers.topics.ends("video.public.titles")))

    def start_flink(self) -> None:
        settings = {
            "bootstrap": self.brokers.bootstrap,
            "table.local-time-zone": "UTC",
            "parallelism.default": 1,
            "execution.checkpointing.interval": "2s",
            "execution.checkpointing.dir": (self.programs.directory / "checkpoints").as_uri(),
            "io.tmp.dirs": self.programs.directory / "flink",
            "restart-strategy.type": "fixed-delay",
            "restart-strategy.fixed-delay.attempts": 5,
            **LOOPBACK,
        }
        main = self.programs.compile("flink-sql", HERE / "RunSql.java")
        self.programs.java("flink-sql", main, settings, HERE / "flink.sql", options=OPENS)

    def start(self, lake: str, recommender: str, tables: Path) -> Program:
        for topic, partitions in TOPICS.items():
            self.brokers.create(topic, partitions)
        # The lag keeps obsolete recommendations for an hour, so that they can be counted at the end.
        self.brokers.alter("recommendations", {"cleanup.policy": "compact", "min.compaction.lag.ms": "1h"})
        self.execute((HERE / "database.sql").read_text())
        self.play(-60, 0)
        self.start_flink()
        self.start_debezium()
        self.programs.start("recommender", recommender, self.brokers.address)
        loader: Program = self.programs.start("lake", lake, "run", "--config", HERE / "lake.toml", "--to", tables, "-b", self.brokers.address)
        return loader

    def recommended(self) -> Counter[int]:
        """The number of recommendations that each event has caused."""
        return Counter(json.loads(record.value)["event_id"] for record in self.brokers.topics.read("recommendations"))

    def wait_for_minute(self, minute: int) -> None:
        def arrived() -> bool:
            return bool(self.evening.events[max(self.recommended(), default=0)]["event_time"] >= at(minute))

        wait_until(f"minute {minute} has passed through Flink and the recommender", arrived)

    def play_evening(self) -> None:
        self.play(0, KILL - 10)
        self.wait_for_minute(KILL - 15)
        self.play(KILL - 10, KILL)
        victim = self.brokers.leader("activity", 0)
        victim.kill()
        say(f"killed broker {victim.node}, the leader of activity[0]")
        self.play(KILL, RESTART)
        self.wait_for_minute(RESTART - 5)
        victim.start()
        self.brokers.wait_until_well()
        say(f"broker {victim.node} is in sync again")
        self.execute("".join(f"DELETE FROM subscriptions WHERE viewer_id = {viewer};\n" for viewer in self.evening.closed))
        self.play(RESTART, MINUTES + 61)

    def check_tables(self, tables: Path) -> None:
        for name, (columns, rows) in expected.tables(self.evening).items():
            warehouse.wait_for_rows(tables, name, columns, rows)
        playbacks = Counter(row[-1] for row in expected.recommendations(self.evening))
        check(f"each of {len(playbacks):,} playbacks caused exactly one recommendation", self.recommended(), playbacks)


def main() -> None:
    caudal, lake, recommender, jars, path = sys.argv[1:]
    output = Path(path).resolve()
    work, tables = output / "work", output / "lake"
    work.mkdir(parents=True)
    try:
        with closing(Brokers(caudal, work)) as brokers, closing(Programs(Path(jars), work)) as programs:
            brokers.start()
            with postgres.running(programs) as database:
                pipeline = Pipeline(brokers, programs, database)
                loader = pipeline.start(lake, str(Path(recommender).resolve()), tables)
                pipeline.play_evening()
                pipeline.check_tables(tables)
                loader.stop()
    except Broken as failure:
        print_logs(work)
        sys.exit(f"FAILED: {failure}\nThe logs are in {work}.")
    shutil.rmtree(work)
    with closing(warehouse.create(output / "video.duckdb", tables)) as connection:
        (output / "report.html").write_text(report.page(warehouse.answers(connection)), encoding="utf-8")
    print(f"\nReport:   {output}/report.html\nTables:   {tables}\nDatabase: {output}/video.duckdb")


if __name__ == "__main__":
    lifeline.main(main)
