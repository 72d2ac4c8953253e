"""The release archive has a working binary and never a cluster key. It and the Debian package have valid checksums."""

import os
import shutil

import pytest

from tests.deploy.containers import BINARY, PACKAGES, run

SCRIPT = PACKAGES / "release.sh"


def test_the_archive_is_reproducible_and_its_broker_works(tmp_path):
    # A copy of the repository, with a key where a user may have left one.
    source = tmp_path / "a working tree"
    for name in ("benches", "config", "docs", "examples", "packages", "proto"):
        shutil.copytree(PACKAGES.parent / name, source / name)
    for name in ("Cargo.toml", "CHANGELOG.md", "CONTRIBUTING.md", "LICENSE", "README.md", "SECURITY.md"):
        shutil.copy(PACKAGES.parent / name, source)
    run(BINARY, "security", "init", cwd=source / "config")
    outputs = [tmp_path / "first", tmp_path / "second"]
    for output in outputs:
        run(source / "packages/release.sh", "--binary", BINARY, output, env=os.environ | {"SOURCE_DATE_EPOCH": "1700000000"})
    assert (outputs[0] / "SHA256SUMS").read_text() == (outputs[1] / "SHA256SUMS").read_text()
    run("sha256sum", "--check", "SHA256SUMS", cwd=outputs[0])
    [package] = outputs[0].glob("*.deb")
    assert package.name in (outputs[0] / "SHA256SUMS").read_text()

    [archive] = outputs[0].glob("*.tar.gz")
    run("tar", "-xzf", archive, "-C", tmp_path)
    root = tmp_path / archive.name.removesuffix(".tar.gz")
    assert not list(root.rglob("cluster.key"))
    for name in ("LICENSE", "config/caudal.service", "docs/guides/deployment.md", "packages/helm/Chart.yaml"):
        assert (root / name).is_file()
    run("ip", "link", "set", "lo", "up")
    run(PACKAGES.parent / ".ci/round-trip", env=os.environ | {"CAUDAL_BIN": str(root / "bin/caudal")})


@pytest.mark.parametrize(("output", "message"), [("caudal 0.1.0", "is version 0.1.0"), ("other 1", "not the caudal binary"), (None, "cannot run")])
def test_a_wrong_binary_is_rejected(tmp_path, output, message):
    binary = tmp_path / "caudal"
    if output:
        binary.write_text(f"#!/bin/sh\necho {output}\n")
        binary.chmod(0o755)
    with pytest.raises(AssertionError, match=f"exit code 1: (?s:.*){message}"):
        run(SCRIPT, "--binary", binary, tmp_path / "output")
    assert not (tmp_path / "output").exists()


def test_release_notes_need_the_right_tag_and_a_released_section(tmp_path):
    (tmp_path / "packages").mkdir()
    script = shutil.copy(PACKAGES / "release-notes.sh", tmp_path / "packages")
    (tmp_path / "Cargo.toml").write_text('version = "1.2.0"\n')
    changelog = "# Changelog\n## 1.2.0{}\n### Fixes\n* See [the manual](docs/README.md).\n## 1.1.0\n* Older.\n"
    (tmp_path / "CHANGELOG.md").write_text(changelog.format(" (unreleased)"))
    with pytest.raises(AssertionError, match="has no section"):
        run(script, "v1.2.0")
    (tmp_path / "CHANGELOG.md").write_text(changelog.format(""))
    with pytest.raises(AssertionError, match="the tag is v1.1.0"):
        run(script, "v1.1.0")
    assert run(script, "v1.2.0", "URL/") == "### Fixes\n* See [the manual](URL/docs/README.md).\n"
