"""Podman with a configuration and storage of its own, and the image of packages/Dockerfile."""

import os
import shutil
import subprocess
from contextlib import contextmanager

from tests.testbed import lifeline
from tests.deploy.containers import PACKAGES, PATIENCE, add_libraries, lay_out_image, run, until

# Podman's default limits can exceed those of the caller.
CONFIGURATION = """
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
http_proxy = false
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
pull_policy = "never"
[network]
network_backend = "netavark"
network_config_dir = "/run/networks"
"""


class Podman:
    def __init__(self, directory):
        self.directory = directory
        configuration, storage = directory / "containers.conf", directory / "storage.conf"
        configuration.write_text(CONFIGURATION)
        storage.write_text(f'[storage]\ndriver = "overlay"\nrunroot = "/run/storage"\ngraphroot = "{directory}/storage"\n')
        self.environment = {"PATH": os.environ["PATH"], "HOME": directory, "CONTAINERS_CONF": configuration, "CONTAINERS_STORAGE_CONF": storage}

    def __call__(self, *words, **options):
        return run("podman", *words, env=self.environment, **options)

    def build_images(self):
        """Builds `caudal` as the release workflow does, without the Dockerfile's first stage, and `kcat` as an application."""
        stage, application = self.directory / "stage", self.directory / "application"
        stage.mkdir()
        lay_out_image(stage)
        self("build", "--pull=never", "--file", PACKAGES / "Dockerfile", "--build-context", f"build={stage}", "--tag", "caudal", stage)
        # The Dockerfile copies no shared libraries, because it expects static binaries.
        application.mkdir()
        add_libraries(stage / "bin/caudal", application)
        self._extend("caudal", application, "")
        shutil.copy(shutil.which("kcat"), application)
        add_libraries(application / "kcat", application)
        self._extend("kcat", application, 'ENTRYPOINT ["/kcat"]')

    def _extend(self, tag, files, instruction):
        self("build", "--pull=never", "--file", "-", "--tag", tag, files, input=f"FROM localhost/caudal\nCOPY . /\n{instruction}")

    def wait_until_healthy(self, container):
        command = ["podman", "exec", container, "caudal", "cluster", "health"]
        until(f"{container} is healthy", lambda: subprocess.run(command, env=self.environment, timeout=PATIENCE).returncode == 0)

    @contextmanager
    def docker_api(self):
        """Yields the environment in which Docker's clients use this Podman."""
        socket = "/run/podman-test.sock"
        command = ["podman", "system", "service", "--time=0", f"unix://{socket}"]
        with subprocess.Popen(command, env=self.environment, preexec_fn=lifeline.tie) as service:
            try:
                until("Podman's API listens", lambda: os.path.exists(socket))
                yield self.environment | {"DOCKER_HOST": f"unix://{socket}"}
            finally:
                service.terminate()
