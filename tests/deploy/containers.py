"""A stand-in for a container engine: the image's files in a read-only chroot, a network namespace, and host names."""

import os
import re
import shutil
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

from tests.testbed import lifeline, wait_until

PACKAGES = Path(__file__).resolve().parents[2] / "packages"
BINARY = Path(os.environ["CAUDAL_BIN"])
DOCKERFILE = (PACKAGES / "Dockerfile").read_text()
ENTRYPOINT = re.findall(r'"([^"]+)"', re.search(r"^ENTRYPOINT (.*)", DOCKERFILE, re.M)[1])
USER = re.search(r"^USER (.*)", DOCKERFILE, re.M)[1]
WORKDIR = re.search(r"^VOLUME (.*)", DOCKERFILE, re.M)[1]
# Only ends a test that hangs.
PATIENCE = 180


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, **options)
    assert done.returncode == 0, f"{command}: exit code {done.returncode}: {done.stdout[-2000:]}{done.stderr}"
    return done.stdout


def until(what, holds):
    wait_until(what, holds, seconds=PATIENCE)


def get(url, headers=(), context=None):
    """The status and the body; status 0 if there is no response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(urllib.request.Request(url, headers=dict(headers)), timeout=PATIENCE) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def lay_out_image(directory):
    """Creates the image's files in `directory`/image, with an empty caudal-lake."""
    image, binaries = directory / "image", directory / "bin"
    binaries.mkdir()
    (binaries / "caudal").symlink_to(BINARY)
    (binaries / "caudal-lake").touch()
    run(PACKAGES / "image.sh", binaries / "caudal", image)
    add_libraries(BINARY, image)
    return image


def add_libraries(program, root):
    """Copies a program's shared libraries. Unlike a release's binary, one for tests is not static."""
    for library in re.findall(r"/\S+", subprocess.run(["ldd", program], capture_output=True, text=True).stdout):
        run("install", "-D", library, f"{root}{library}")


class Engine:
    """Starts containers, each on the next unused host of a network."""

    def __init__(self, directory, network):
        self.directory, self.unused, self.containers = directory, list(network.hosts), []
        self.image = lay_out_image(directory)
        for name in ("proc", "dev"):
            (self.image / name).mkdir()
        # Like DNS, return every address of a name.
        (self.image / "etc/host.conf").write_text("multi on\n")
        self.hosts = self.image / "etc/hosts"
        self.hosts.touch()
        run("mount", "--bind", self.hosts, "/etc/hosts")
        self.key = self.generate_key()

    def generate_key(self):
        run(BINARY, "security", "init", cwd=self.directory)
        return (self.directory / "cluster.key").read_text()

    def publish_names(self):
        """Updates /etc/hosts, here and in all containers, with one write so that no lookup finds it empty."""
        lines = [f"{one.host.address} {name}\n" for one in self.containers for name in one.names]
        with open(self.hosts, "r+") as hosts:
            hosts.write("".join(["127.0.0.1 localhost\n", *lines]).ljust(4000, "\n"))

    def close(self):
        for container in list(self.containers):
            container.kill()
        run("umount", "/etc/hosts")
        shutil.rmtree(self.image)


class Container:
    def __init__(self, engine, names, environment, volume, user=USER):
        """`volume` is mounted at the image's VOLUME."""
        self.engine, self.names, self.user = engine, names, user
        self.environment = {"PATH": "/usr/sbin:/usr/bin", **environment}
        self.host, self.process = engine.unused.pop(0), None
        self.root = engine.directory / f"root-{self.host.address}"
        self.log = self.root.with_name(f"log-{self.host.address}")
        self.root.mkdir()
        run("mount", "--bind", "-o", "ro", engine.image, self.root)
        for source, target in (("/proc", "/proc"), ("/dev", "/dev"), (volume, WORKDIR)):
            run("mount", "--bind", source, f"{self.root}{target}")
        engine.containers.append(self)
        engine.publish_names()

    def command(self, words):
        user, group = self.user.split(":")
        return [*self.host.enter, "unshare", f"--root={self.root}", f"--wd={WORKDIR}", "-S", user, "-G", group, *words]

    def start(self, arguments):
        with open(self.log, "w") as log:
            command = self.command([*ENTRYPOINT, *arguments])
            self.process = subprocess.Popen(command, env=self.environment, stdout=log, stderr=log, preexec_fn=lifeline.tie)

    def execute(self, *words, **options):
        """Like `kubectl exec`."""
        return run(*self.command(words), env=self.environment, **options)

    def succeeds(self, *words):
        assert self.process is None or self.process.poll() is None, self.log.read_text()
        return subprocess.run(self.command(words), env=self.environment, capture_output=True, timeout=PATIENCE).returncode == 0

    def kcat(self):
        """Creates a user, and returns the command line of a kcat that logs in as that user and verifies host names."""
        settings, authority = self.engine.directory / "kcat.properties", self.engine.directory / "ca.pem"
        settings.write_text(self.execute("caudal", "user", "create", "alice", "--admin", "--for", "librdkafka"))
        authority.write_text(self.execute("caudal", "security", "authority", "--pem"))
        return ["kcat", "-F", settings, "-X", f"ssl.ca.location={authority}", "-X", "ssl.endpoint.identification.algorithm=https"]

    def stop(self):
        self.process.terminate()
        assert self.process.wait(PATIENCE) == 0, self.log.read_text()
        self.kill()

    def kill(self):
        """Also removes the container: its address no longer responds, and its names do not resolve."""
        if self.process:
            self.process.kill()
            self.process.wait()
            print(f"--- {self.names} at {self.host.address}\n{self.log.read_text()}")
        self.host.cut(**{"in": "all", "out": "all"})
        self.engine.containers.remove(self)
        self.engine.publish_names()
        run("umount", "--recursive", "--lazy", self.root)
