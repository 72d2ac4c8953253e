"""The processes of a scenario other than its brokers. Each has a log file, and none outlives the scenario."""

import signal
import subprocess
import sys

from tests.testbed import PATIENCE, Broken, lifeline
from tests.engines import checks


def output(*command, **options):
    """Runs a command to its end, and returns its standard output."""
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=PATIENCE, **options)
    except subprocess.TimeoutExpired:
        raise Broken(f"{command} did not exit within {PATIENCE} s") from None
    if done.returncode != 0:
        raise Broken(f"{command} exited with {done.returncode}: {done.stderr.decode(errors='replace')}")
    return done.stdout


def print_logs(directory):
    for log in sorted(directory.glob("*.log")):
        lines = log.read_text(errors="replace").splitlines()[-40:]
        print(f"--- {log.name}", *(line[:400] for line in lines), sep="\n", file=sys.stderr)


class Program:
    def __init__(self, name, process):
        self.name, self.process = name, process
        checks.watched.append(self)

    def must_be_running(self):
        if self.process.poll() is not None:
            raise Broken(f"{self.name} exited with {self.process.returncode}")

    def wait(self):
        """Returns the exit code."""
        try:
            code = self.process.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            raise Broken(f"{self.name} did not exit within {PATIENCE} s") from None
        checks.watched.remove(self)
        return code

    def stop(self, how=signal.SIGTERM):
        self.must_be_running()
        self.process.send_signal(how)
        self.wait()


class Programs:
    def __init__(self, jars, directory):
        self.jars, self.directory = jars, directory

    def start(self, name, *command, stdin=subprocess.DEVNULL, **options):
        options = {"cwd": self.directory, "preexec_fn": lifeline.tie, **options}
        with open(self.directory / f"{name}.log", "a") as log:
            return Program(name, subprocess.Popen(command, stdin=stdin, stdout=log, stderr=log, **options))

    def compile(self, engine, source):
        """Compiles a job whose classes the engine loads by name, and returns its main class."""
        output("javac", "-proc:none", "-cp", self.jars / engine / "*", "-d", self.directory / "classes", source)
        return source.stem

    def java(self, engine, main, settings, *arguments, options=()):
        """Starts a class or a source file with the jars of `engine`. Its first argument is a file with `settings`."""
        path = self.directory / f"{engine}.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        logging = "-Dorg.slf4j.simpleLogger.showDateTime=true"
        classpath = f"{self.directory}/classes:{self.jars / engine}/*"
        return self.start(engine, "java", logging, *options, "-cp", classpath, main, path, *arguments)

    def close(self):
        while checks.watched:
            process = checks.watched.pop().process
            process.kill()
            process.wait()
