"""The code of "Writing a service" passes the tests of "Testing a service"."""

import os
import subprocess
import sys

import pytest
from pages import ROOT, block, blocks, replace

# The order service's test target compiles these files, and runs their tests.
COPIES = ROOT / "examples/orders/tests/guide"


def rust_service():
    return block("services", "rust", "fn main") + "\n" + block("testing", "rust", "mod tests")


def run_tests(directory, *command, timeout):
    result = subprocess.run([os.environ["CAUDAL_BIN"], "dev", "--", "timeout", timeout, *command], cwd=directory, text=True, stdout=subprocess.PIPE)
    assert result.returncode == 0 and "2 passed" in result.stdout, result.stdout


def test_the_python_service_passes_its_tests(tmp_path):
    (tmp_path / "billing.py").write_text(block("services", "python"))
    (tmp_path / "test_billing.py").write_text(block("testing", "python"))
    run_tests(tmp_path, sys.executable, "-m", "pytest", timeout="5m")


def test_the_rust_examples_equal_their_compiled_copies():
    assert rust_service() == (COPIES / "billing.rs").read_text()
    compiled = "".join((rust_service() + (COPIES / "fragments.rs").read_text()).split())
    for code in blocks("docs/guides/services.md", "rust") + blocks("docs/guides/testing.md", "rust"):
        assert "".join(code.split()) in compiled, code


@pytest.mark.long
def test_a_new_cargo_project_passes_its_tests(tmp_path):
    subprocess.run(["cargo", "new", "billing"], cwd=tmp_path, check=True, timeout=120)
    dependencies = replace(block("services", "toml"), "ADDRESS", os.environ.get("REPOSITORY_URL", ROOT.as_uri()))
    manifest = tmp_path / "billing/Cargo.toml"
    manifest.write_text(replace(manifest.read_text(), "[dependencies]\n", dependencies))
    (tmp_path / "billing/src/main.rs").write_text(rust_service())
    run_tests(tmp_path / "billing", "cargo", "test", timeout="30m")
