"""An Arm machine under QEMU: Debian's kernel with 16 KiB pages and without IPv6, an ext4 disk, and a shell on the serial port."""

import lzma
import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.testbed import lifeline, wait_until
from tests.platforms.workload import run

ADDRESS = "10.231.7.2"
# In the order of their dependencies.
MODULES = ["virtio_blk", "failover", "net_failover", "virtio_net", "crc16", "crc32c_generic", "mbcache", "jbd2", "ext4"]
# Seconds; it only ends a command that hangs.
PATIENCE = 1200

INIT = f"""#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mkdir -p /proc /sys /dev /disk
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
for module in {" ".join(MODULES)}; do insmod /$module.ko; done
mount -t ext4 /dev/vda /disk
ip link set lo up
ip link set eth0 up
ip address add {ADDRESS}/24 dev eth0
stty -echo
set +e
echo "exit code 0."
while read -r command; do eval "$command" </dev/null; echo "exit code $?."; done
"""


def write_initramfs(debian: Path) -> None:
    root = Path("initramfs")
    (root / "bin").mkdir(parents=True)
    shutil.copy(debian / "usr/bin/busybox", root / "bin")
    for module in MODULES:
        [packed] = debian.rglob(f"{module}.ko.xz")
        (root / f"{module}.ko").write_bytes(lzma.decompress(packed.read_bytes()))
    (root / "init").write_text(INIT)
    (root / "init").chmod(0o755)
    run("sh", "-c", "cd initramfs && find . | cpio --create --format=newc >../initramfs.cpio")


class Machine:
    """Keeps its files in the working directory. Its /disk starts as a copy of `files`."""

    def __init__(self, files: Path) -> None:
        debian = Path(os.environ["DEBIAN_FILES"])
        [kernel] = debian.glob("boot/vmlinuz-*")
        write_initramfs(debian)
        run("mkfs.ext4", "-q", "-d", files, "disk.img", "16G")
        run("ip", "tuntap", "add", "tap0", "mode", "tap")
        run("ip", "address", "add", "10.231.7.1/24", "dev", "tap0")
        run("ip", "link", "set", "tap0", "up")
        command = ["qemu-system-aarch64", "-M", "virt", "-cpu", "neoverse-n1", "-m", "2G", "-nodefaults", "-no-reboot"]
        # The guest's clock counts instructions, so that the slowness of the emulator does not make requests time out.
        command += ["-icount", "shift=0", "-display", "none", "-serial", "stdio"]
        command += ["-kernel", str(kernel), "-initrd", "initramfs.cpio", "-append", "console=ttyAMA0 quiet panic=-1 ipv6.disable=1"]
        command += ["-drive", "file=disk.img,format=raw,if=virtio,cache=unsafe"]
        command += ["-netdev", "tap,id=net,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=net,romfile="]
        self.console = Path("console.log")
        # The length of the output of all finished commands.
        self.position = 0
        with self.console.open("w") as console:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=console, stderr=console, preexec_fn=lifeline.tie)
        self._result()

    def run(self, command: str) -> str:
        """The output of a shell command, which must succeed."""
        assert self.process.stdin
        self.process.stdin.write(f"{command}\n".encode())
        self.process.stdin.flush()
        return self._result()

    def _output(self) -> str:
        return self.console.read_text(errors="replace")[self.position :]

    def _result(self) -> str:
        def find_end() -> re.Match[str] | None:
            assert self.process.poll() is None, self._output()
            return re.search(r"exit code (\d+)\.\n", self._output())

        end = wait_until("the command ends", find_end, seconds=PATIENCE, details=self._output)
        output = end.string[: end.start()]
        self.position += end.end()
        assert end[1] == "0", output
        return output

    def copy_out(self, directory: str) -> None:
        """Unmounts the disk, and copies one of its directories to the working directory."""
        self.run("umount /disk")
        run("debugfs", "-R", f"rdump /{directory} .", "disk.img")

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
