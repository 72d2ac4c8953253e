#!/usr/bin/env bash
# Drives the web console with Chromium, which must be on the PATH or in CHROMIUM. Arguments are passed to pytest; without any,
# the run also fails if a route of the console was not visited. Needs haproxy and openssl. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile playwright==1.66.1 pytest==9.2.0 confluent-kafka==2.16.2
"$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "$here" "${@:---every-route}"
