#!/usr/bin/env bash
# Takes the README's screenshot of the console. Needs Debian's packages chromium, fonts-inter and fonts-jetbrains-mono; CHROMIUM names
# another path of the browser. CAUDAL_BIN: see examples/brokers.sh.
# usage: screenshot.sh [FILE]      the default is docs/console.png
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile playwright==1.66.1 pytest==9.2.0 confluent-kafka==2.16.2 pillow==13.0.0
"$scratch/venv/bin/python" -m tests.console.screenshot "$scratch" "${1:-$root/docs/console.png}"
