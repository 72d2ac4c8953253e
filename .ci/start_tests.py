"""Runs the test executables that Cargo has built. `cargo test` would wait while another build locks the target directory.

usage: start_tests.py MESSAGES TARGET

MESSAGES is the output of `cargo test --no-run --message-format json`. TARGET is the name of the test targets to run.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

RUNNER = Path(__file__).resolve().with_name("report-time")


def main(messages: Path, target: str) -> int:
    exit_codes: list[int] = []
    for line in messages.read_text().splitlines():
        message = json.loads(line)
        if not message.get("executable") or message["target"]["kind"] != ["test"] or message["target"]["name"] != target:
            continue
        package = Path(message["manifest_path"]).parent
        # The same default as in .cargo/config.toml, which only Cargo reads.
        environment = {"PROPTEST_RNG_SEED": "1", **os.environ, "CARGO_MANIFEST_DIR": str(package)}
        print(f"     Running {os.path.relpath(message['target']['src_path'])}", flush=True)
        exit_codes.append(subprocess.run([RUNNER, message["executable"]], cwd=package, env=environment, check=False).returncode)
    if not exit_codes:
        sys.exit(f"{messages} lists no test target named {target}")
    return 1 if any(exit_codes) else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), sys.argv[2]))
