"""Compares Caudal with Kafka, NATS JetStream and Redis streams, or with --baseline only with that build. See benches/README.md."""

import os
import sys
from pathlib import Path

from benches.compare.packages import ROOT, Unavailable, output
from benches.compare.rows import rows
from benches.compare.streams import SATURATING_RATE
from benches.runner import command, options
from tests.testbed import lifeline


def build() -> Path:
    print("building Caudal with cargo", file=sys.stderr, flush=True)
    try:
        output("cargo", "build", "--release", "--locked", "-p", "caudal", "--manifest-path", ROOT / "Cargo.toml")
    except Unavailable as failure:
        sys.exit(f"error: {failure}")
    return Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release/caudal"


def main() -> None:
    parser = options.parser("benches.compare.run", __doc__, rows(), seconds=10)
    parser.add_argument("--caudal", type=Path, metavar="BINARY", help="default: a new release build")
    parser.add_argument("--rate", type=int, help="records per second, instead of a row's own rate")
    chosen = parser.parse_args()
    if chosen.rate is not None and not 1 <= chosen.rate <= SATURATING_RATE:
        parser.error(f"--rate must be from 1 to {SATURATING_RATE}")
    chosen.alters_rows = bool(chosen.rate)
    chosen.no_kafka |= bool(chosen.baseline)
    offered = [row for row in rows(chosen.rate) if row.table or chosen.only or chosen.baseline]
    if not chosen.caudal and not chosen.publish_only:
        # A mistake in the options must not wait for the build.
        options.select(parser, chosen, offered)
        chosen.caudal = build()
    command.run(parser, chosen, offered)


if __name__ == "__main__":
    lifeline.main(main)
