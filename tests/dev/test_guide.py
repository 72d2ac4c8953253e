"""The consumers of the Clients guide skip no record when their handler fails, and the README's application prints what it shows."""

import os
import re
import subprocess
import sys

import pytest
from pages import ROOT, block, blocks, commands, replace, with_dev_addresses

NUMBERS = [str(number) for number in range(1000)]


def prepare(caudal, code, name):
    """Gives an example its own topic and group, and fills the topic."""
    caudal("topic", "create", name, "-p", "3")
    caudal("produce", name, "-k", "first", stdin="\n".join(NUMBERS))
    return re.sub(r'"(greetings|(\w+-)?readers)"', f'"{name}"', with_dev_addresses(code))


def assert_nothing_skipped(caudal, name, command):
    """Runs an example whose handler prints each value, but fails on 250. Returns the numbers that its group reads afterwards."""
    result = subprocess.run(command, text=True, capture_output=True, timeout=120)
    assert "the handler failed" in result.stderr
    handled, rest = result.stdout.splitlines(), caudal("consume", name, "-g", name, "-e").splitlines()
    assert "250" not in handled
    assert {*handled, *rest} >= {*NUMBERS}
    assert any(value.startswith("hello") for value in handled + rest)
    return [value for value in rest if value.isdigit()]


def test_python_skips_nothing(caudal):
    code = prepare(caudal, block("clients", "python"), "python")
    failing = "def handle(value):\n    assert value != b'250', 'the handler failed'\n    print(value.decode())"
    assert_nothing_skipped(caudal, "python", [sys.executable, "-c", replace(code, "handle = print", failing)])


def test_java_skips_nothing(caudal, tmp_path):
    failing = 'if (value.equals("250")) throw new IllegalStateException("the handler failed"); System.out.println('
    # With smaller polls, some are committed before the failure.
    code = replace(prepare(caudal, block("clients", "java"), "java"), '"group.id"', '"max.poll.records", 100, "group.id"')
    (tmp_path / "Greeter.java").write_text(replace(code, "System.out.println(", failing))
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    [fetch], [run] = commands("clients", "mvn"), commands("clients", "java")
    # Other parts of CI run Maven at the same time, and its local repository is not safe for that.
    subprocess.run(["bash", "-c", f"{fetch} --quiet --batch-mode -Dmaven.repo.local={tmp_path}/maven"], cwd=tmp_path, check=True, timeout=900)
    assert "0" not in assert_nothing_skipped(caudal, "java", ["env", "-C", tmp_path, "bash", "-c", run]), "the first polls are committed"


def test_node_skips_nothing(caudal, tmp_path):
    # KafkaJS retries forever, so the second failure presses Ctrl-C.
    failing = """if (String(value) === "250") {
        if (++failures === 2) process.kill(process.pid, "SIGINT");
        throw new Error("the handler failed");
    }
    console.log("""
    code = replace(prepare(caudal, block("clients", "js"), "node"), "console.log(", failing)
    (tmp_path / "greeter.mjs").write_text("let failures = 0;\n" + code)
    (tmp_path / "node_modules").symlink_to(os.environ["NODE_PATH"])
    assert assert_nothing_skipped(caudal, "node", ["node", tmp_path / "greeter.mjs"]) == NUMBERS[250:]


@pytest.mark.long
def test_go_skips_nothing(caudal, tmp_path):
    failing = 'if string(value) == "250" { return fmt.Errorf("the handler failed") }; fmt.Println('
    (tmp_path / "main.go").write_text(replace(prepare(caudal, block("clients", "go"), "go"), "fmt.Println(", failing))
    for command in commands("clients", "go"):
        subprocess.run(command.replace("go run", "go build").split(), cwd=tmp_path, check=True, timeout=900)
    assert "0" not in assert_nothing_skipped(caudal, "go", [tmp_path / "greeter"]), "the first polls are committed"


def test_the_guides_name_the_tested_versions():
    guides = "".join((ROOT / f"docs/guides/{name}.md").read_text() for name in ["clients", "services", "sql"])
    versions = set(re.findall(r"[\w-]+(?:==|@)\d[\d.]+", guides))
    assert versions and versions <= set((ROOT / "tests/dev/run.sh").read_text().split())
    [franz] = re.findall(r"kgo@(v[\d.]+)", guides)
    assert f"franz-go {franz}\n" in (ROOT / "tests/kafka/go/go.mod").read_text()
    [java] = re.findall(r"kafka-clients:([\d.]+)", guides)
    assert f"kafka-clients</artifactId><version>{java}<" in (ROOT / "examples/kafka/pom.xml").read_text()


def test_the_readme_shows_the_output_of_its_application():
    [code] = [code for code in blocks("README.md", "python") if "kafka" in code]
    output = subprocess.check_output([sys.executable, "-c", with_dev_addresses(code)], text=True, timeout=120)
    assert output == blocks("README.md", "")[0]


def test_the_readmes_grpc_call_publishes_a_record(caudal):
    caudal("topic", "create", "readme-grpc")
    [code] = [code for code in blocks("README.md", "python") if "grpc" in code]
    subprocess.run([sys.executable, "-c", replace(with_dev_addresses(code), '"purchases"', '"readme-grpc"')], check=True, timeout=120)
    assert caudal("consume", "readme-grpc", "-e", "-f", "%k %v") == '18 {"id": 18, "total": 9.9}'


def test_the_readmes_rust_is_an_excerpt_of_the_tested_service():
    [code] = blocks("README.md", "rust")
    lines = [line.strip() for line in code.splitlines()]
    service = [line.strip() for line in block("services", "rust", "fn main").splitlines()]
    assert [line for line in service if line in lines] == lines
