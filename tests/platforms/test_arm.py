"""The Arm binary shares data and clusters with x86-64, and works with 16 KiB pages. QEMU does not show Arm's weak memory ordering."""

import os
import re
import shutil
from contextlib import closing
from pathlib import Path

from tests.testbed import Broker, Remote, in_folder
from tests.platforms.machine import ADDRESS, Machine
from tests.platforms.workload import BINARY, check_records, create_topic, kill_under_load, produce_through, run

ARM = Path(os.environ["ARM_BINARIES"])


def test_the_tests_of_the_log_pass_with_16k_pages():
    with closing(Machine(ARM)) as machine:
        assert machine.run("grep -m1 KernelPageSize /proc/self/smaps").split()[1] == "16"
        seed = os.environ.get("PROPTEST_RNG_SEED", "1")
        for tests in ("caudal_broker_fs", "caudal_broker_log"):
            output = machine.run(f"TMPDIR=/disk PROPTEST_CASES=8 PROPTEST_RNG_SEED={seed} /disk/{tests} --color=never")
            print(re.search(r"test result: ok\. [1-9].*", output)[0])


def test_a_data_directory_moves_to_16k_pages_and_back_with_kills_on_both_sides():
    files = Path("files")
    files.mkdir()
    shutil.copy(ARM / "caudal", files)
    with closing(Broker(BINARY, files / "data", "before.log", settings=["shards=2"])) as broker:
        broker.start()
        create_topic(broker)
        count = kill_under_load(broker)

    with closing(Machine(files)) as machine:
        settings = f"--set=shards=2 --set=node.host={ADDRESS} '--set=grpc.listen=[::]:7171' --set=security.allow_insecure=true"

        def start():
            machine.run(f": >/ready; /disk/caudal serve --data-dir=/disk/data {settings} >/ready 2>/log &")
            output = machine.run("while [ ! -s /ready ] && kill -0 $!; do sleep 0.2; done; cat /log /ready")
            assert "grpc=0.0.0.0:7171" in output, output

        def kill():
            machine.run("kill -9 $!; wait $!; [ $? = 137 ]")

        def restart():
            kill()
            start()

        start()
        count = produce_through(Remote(BINARY, ADDRESS), restart, count)
        kill()
        machine.copy_out("data")

    with closing(Broker(BINARY, "data", "after.log", settings=["shards=2"])) as broker:
        broker.start()
        kill_under_load(broker, count)
        broker.stop()
    run(BINARY, "log", "verify", "data")


def test_an_arm_broker_leads_and_follows_in_a_secured_cluster_with_x86():
    run(BINARY, "security", "init")
    emulated = Path("caudal-arm").resolve()
    emulated.write_text(f'#!/bin/sh\nexec qemu-aarch64 -cpu neoverse-n1 "{ARM}/caudal" "$@"\n')
    emulated.chmod(0o755)
    with closing(in_folder(BINARY, ".", 3, ["shards=2", "security.require=true"])) as cluster:
        first, second, arm = cluster.brokers
        arm.binary = str(emulated)
        cluster.start()
        create_topic(cluster, replicas=3)
        cluster.wait_until_well()
        # From now on, every quorum includes the Arm broker.
        count = produce_through(cluster, first.kill)
        # Of the two that then run, only the Arm broker has all records, so it must lead and send them to the other.
        second.kill()
        first.start()
        count = produce_through(cluster, second.start, count)
        check_records(Remote(str(emulated), cluster.address), count)
