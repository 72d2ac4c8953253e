"""A steady load that lasts until it is stopped, so that a fault hits it midway on a machine of any speed."""

import itertools
import subprocess
import threading

from tests.testbed import PATIENCE, Broken

# About 1,000 lines a second.
LINES, PAUSE = 50, 0.05


class Load:
    """Writes the lines of an endless iterator to the standard input of `command`, which must acknowledge them by exiting with 0."""

    def __init__(self, programs, command, lines, step=LINES):
        self.program = programs.start("load", *command, stdin=subprocess.PIPE, text=True)
        self.lines, self.step, self.count, self.stopping = lines, step, 0, threading.Event()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def _write(self):
        with self.program.process.stdin as pipe:
            while not self.stopping.wait(PAUSE):
                pipe.writelines(f"{line}\n" for line in itertools.islice(self.lines, self.step))
                pipe.flush()
                self.count += self.step

    def finish(self):
        self.stopping.set()
        self.thread.join(PATIENCE)
        if code := self.program.wait():
            raise Broken(f"the load exited with {code}")
