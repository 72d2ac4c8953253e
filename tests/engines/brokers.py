"""Three Caudal brokers with Kafka listeners, and what the scenarios do to them: kill a leader, and have topics cleaned."""

import signal
import time

from tests.testbed import Cluster, free_ports, in_folder
from tests.engines.checks import check, say, wait_until
from tests.engines.topics import Topics, newest

# A topic with these settings is cleaned up to its end within seconds.
EAGER = {"segment.ms": 1000, "max.compaction.lag.ms": 2000, "min.compaction.lag.ms": 0, "min.cleanable.dirty.ratio": 0.01}


def flags(flag, settings):
    return [word for key, value in settings.items() for word in (flag, f"{key}={value}")]


class Brokers(Cluster):
    def __init__(self, binary, directory):
        super().__init__(in_folder(binary, directory, 3).brokers)
        listeners = [f"127.0.0.1:{port}" for port in free_ports(3)]
        for broker, listener in zip(self.brokers, listeners):
            broker.settings.append(f"kafka.listen={listener}")
        self.bootstrap = ",".join(listeners)
        self.topics = Topics(self.bootstrap)

    def create(self, topic, partitions):
        self.must("topic", "create", topic, "-p", str(partitions), "-r", "3")

    def alter(self, topic, settings):
        self.must("topic", "alter", "--yes", topic, *flags("--set", settings))

    def config(self, topic):
        """The settings of a topic as text, and its `replication.factor`."""
        [described] = self.json("topic", "describe", topic)["topics"]
        return {"replication.factor": str(described["replicas"]), **{one["key"]: one["value"] for one in described["configs"]}}

    def wait_for_topic(self, topic, policy):
        """Waits until a program has created `topic`."""
        wait_until(f"{topic} exists", lambda: topic in self.topics.names())
        config = self.config(topic)
        actual = config["cleanup.policy"], config["replication.factor"]
        check(f"it has cleanup.policy={policy} and three replicas", actual, (policy, "3"))

    def wait_for_records(self, topic, count=1000):
        """Waits until `count` more records are written to partition 0."""
        target = self.topics.ends(topic).get(0, 0) + count
        wait_until(f"{topic}[0] has reached offset {target}", lambda: self.topics.ends(topic).get(0, 0) >= target)

    def kill_leader(self, topic, count=1000):
        """Kills the leader of partition 0, and restarts it. The partition must grow by `count` records before, between and after."""
        self.wait_for_records(topic, count)
        self.wait_until_well()
        leader = self.leader(topic, 0)
        leader.kill()
        say(f"killed broker {leader.node}, the leader of {topic}[0]")
        self.wait_for_records(topic, count)
        leader.start()
        self.wait_until_well()
        say(f"broker {leader.node} is in sync again")
        self.wait_for_records(topic, count)

    def kill_when(self, program, what, condition):
        """Pauses a program again and again until `condition` holds, and then kills it."""

        def is_paused():
            program.process.send_signal(signal.SIGSTOP)
            # Time for a commit that is on its way.
            time.sleep(1)
            if condition():
                return True
            program.process.send_signal(signal.SIGCONT)
            return False

        wait_until(f"{program.name} is paused while {what}", is_paused)
        program.stop(signal.SIGKILL)
        say(f"killed {program.name}")

    def kill_in_transaction(self, program, topic):
        """Kills a program while `topic` has records of an open transaction."""
        self.kill_when(program, "a transaction is open", lambda: self.topics.ends(topic, "read_uncommitted") != self.topics.ends(topic))

    def check_aborted(self, topic):
        aborted = len(self.topics.read(topic, "read_uncommitted")) - len(self.topics.read(topic))
        check(f"{topic} has {aborted} aborted records, which were not counted", aborted > 0)

    def wait_until_cleaned(self, topic, written):
        """Waits until each key has one record. At least `written` records were written, and fewer must remain."""

        def obsolete():
            records = self.topics.read(topic)
            return len(records) - len(newest(records))

        wait_until(f"{topic} has no obsolete records", obsolete, 0)
        left = len(self.topics.read(topic))
        check(f"cleaning left {left} of its {written} records", 0 < left < written)

    def clean(self, *topics):
        """Has topics cleaned that are idle and have not been cleaned yet. Exactly the newest record of each key must remain."""
        before = {topic: self.topics.read(topic) for topic in topics}
        for topic in topics:
            self.alter(topic, EAGER)
        for topic, records in before.items():
            self.wait_until_cleaned(topic, len(records))
            check("they are the newest of each key, at their offsets", newest(self.topics.read(topic)), newest(records))
