"""Brokers on file systems that lack a feature, without optional system calls, and with few threads. Needs root.

usage: CAUDAL_BIN=… python3 -m tests.faults.sandbox [UNITTEST_ARGUMENT…]
"""

import os
import shutil
import subprocess
import tempfile
import time
import unittest
from collections.abc import Sequence
from pathlib import Path
from urllib.request import urlopen

from tests.testbed import PATIENCE, Broken, Broker
from tests.faults.seccomp import without

BINARY = os.path.abspath(os.environ["CAUDAL_BIN"])
OPTIONAL = (
    "fadvise64,fallocate,mincore,renameat2,sendfile,statx,sync_file_range,"
    "FS_IOC_GETFLAGS,MADV_POPULATE_READ,MSG_MORE,SEEK_DATA,TCP_INFO,TCP_USER_TIMEOUT"
)
DIRECT = "O_DIRECT,O_DIRECT_OPEN"
# They fill several segments.
RECORDS = b"".join(b"%06d," % number * 701 + b"\n" for number in range(600))
# The thread limit counts all processes of a user, and does not apply to root.
OTHER_USER = ["setpriv", f"--reuid={10_000_000 + os.getpid()}", "--pdeathsig=keep"]


def after(script: str) -> list[str]:
    """The prefix of a command that runs after a script, in a mount namespace of its own."""
    return ["unshare", "--mount", "sh", "-ec", f'{script}; exec "$@"', "sh"]


def like_macos() -> list[str]:
    """Without /proc, /sys and the calls of Linux, and with 256 descriptors."""
    script = "mount -t tmpfs none /proc; mount -t tmpfs none /sys; ulimit -Sn 256"
    return after(script) + without("ENOSYS", f"{OPTIONAL},{DIRECT}")


class Sandbox(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.directory)
        self.data = self.directory / "data"
        self.log = self.directory / "log"
        self.binary = BINARY

    def broker(self, wrap: Sequence[str] = ()) -> Broker:
        self.log.write_text("")
        broker = Broker(self.binary, self.data, self.log, wrap)
        broker.settings.append("shards=2")
        self.addCleanup(broker.close)
        return broker

    def fill(self, broker: Broker) -> None:
        broker.must("topic", "create", "orders", "-p", "1", "-c", "segment.bytes=1MiB")
        broker.must("produce", "orders", "--compression=none", stdin=RECORDS)
        assert broker.must("consume", "orders", "-e") == RECORDS

    def survives_a_kill(self, wrap: Sequence[str]) -> None:
        broker = self.broker(wrap)
        broker.start()
        self.fill(broker)
        broker.kill()
        broker.start()
        assert broker.must("consume", "orders", "-e") == RECORDS
        broker.must("cluster", "health")
        broker.stop()

    def is_rejected(self, wrap: Sequence[str], feature: str) -> None:
        """For a new directory, and for one with data. Both remain usable."""
        file_system = subprocess.check_output(["findmnt", "-no", "FSTYPE", "-T", self.directory], text=True).split()[-1]
        for _ in range(2):
            broker = self.broker(wrap)
            broker.spawn()
            assert broker.process.wait(PATIENCE) == 1, broker.tail()
            assert f"(type {file_system}) does not support {feature}" in broker.tail(), broker.tail()
            broker = self.broker()
            broker.start()
            broker.stop()
            assert "the file system of" not in self.log.read_text()

    def warns_once(self, wrap: Sequence[str], warning: str) -> None:
        broker = self.broker(wrap)
        broker.start()
        broker.stop()
        assert self.log.read_text().count(warning) == 1, broker.tail()

    def test_no_shared_mmap(self) -> None:
        self.is_rejected(without("ENODEV", "MAP_SHARED"), "shared mmap")

    def test_no_directory_syncs(self) -> None:
        self.is_rejected(without("EINVAL", "fsync"), "fsync of directories")

    def test_ramfs_has_no_direct_reads(self) -> None:
        self.data.mkdir()
        self.warns_once(after(f"mount -t ramfs none {self.data}"), "(type ramfs) does not support O_DIRECT")

    def test_nfs_in_the_mount_table(self) -> None:
        script = "mount -t tmpfs none /proc; mkdir /proc/self; echo 'server:/ / nfs4 rw' >/proc/self/mounts"
        self.warns_once(after(script), "(type nfs4) is NFS")

    def test_optional_calls_are_denied(self) -> None:
        self.survives_a_kill(without("EPERM", OPTIONAL))

    def test_optional_calls_are_invalid(self) -> None:
        self.survives_a_kill(without("EINVAL", "fadvise64,fallocate,MADV_POPULATE_READ"))

    def test_the_fallbacks_of_macos(self) -> None:
        self.survives_a_kill(like_macos())

    def test_a_development_cluster_with_the_fallbacks_of_macos(self) -> None:
        script = 'echo hello | "$0" produce orders && "$0" consume orders -e'
        command = [*like_macos(), BINARY, "dev", "--nodes=3", "--topic=orders", "--", "sh", "-c", script, BINARY]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE)
        assert (done.returncode, done.stdout) == (0, "hello\n"), done

    def share_with_other_user(self) -> None:
        self.directory.chmod(0o770)
        self.binary = str(shutil.copy(BINARY, self.directory))

    def test_each_thread_limit_gives_an_error_or_a_working_broker(self) -> None:
        self.share_with_other_user()
        working = 0
        for limit in range(4, 200):
            broker = self.broker([*OTHER_USER, "prlimit", f"--nproc={limit}"])
            try:
                broker.start()
            except Broken:
                assert broker.process.returncode == 1, broker.tail()
                assert "raise the thread limit" in broker.tail(), broker.tail()
            else:
                self.fill(broker)
                broker.stop()
                working += 1
            assert "panicked" not in self.log.read_text(), broker.tail()
            shutil.rmtree(self.data)
            if working == 4:
                return
        self.fail("no limit was high enough")

    def test_a_running_broker_needs_no_new_thread(self) -> None:
        self.share_with_other_user()
        broker = self.broker(OTHER_USER)
        broker.start()
        subprocess.run([*OTHER_USER, "prlimit", "--nproc=1", f"--pid={broker.process.pid}"], check=True)
        # Idle threads exit after 10 s.
        time.sleep(12)
        self.fill(broker)
        with urlopen(f"http://{broker.window}/metrics", timeout=PATIENCE) as response:
            assert b"caudal_" in response.read()
        broker.stop()
        assert "panicked" not in self.log.read_text(), broker.tail()


if __name__ == "__main__":
    unittest.main(warnings="ignore")
