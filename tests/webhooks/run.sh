#!/usr/bin/env bash
# Webhooks from the vendors' own libraries, and the script and the nginx configuration of docs/guides/webhooks.md.
# usage: run.sh [PYTEST_ARGUMENT…]
# Needs node, npm, openssl, and nginx or apt-get. CAUDAL_BIN: see testbed/env.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=testbed/env.sh
source "$here/../../testbed/env.sh"
use_caudal
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile pytest==9.2.0
# The libraries only sign and build requests. No API client is created, so they send no telemetry.
npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$scratch" stripe@23.4.0 @octokit/webhooks-methods@6.0.0 \
    @shopify/shopify-api@13.1.0 standardwebhooks@1.4.2 cloudevents@10.0.0
# A module finds packages only next to itself.
cp "$here/requests.mjs" "$scratch"
export VENDOR_REQUESTS=$scratch/requests.mjs

PATH=$PATH:/usr/sbin:$scratch/nginx/usr/sbin
if ! command -v nginx >/dev/null; then
    # Installing the package would start a server on port 80.
    (cd "$scratch" && { apt-get -qq download nginx 2>/dev/null || { apt-get -qq update && apt-get -qq download nginx; }; })
    dpkg-deb --extract "$scratch"/nginx_*.deb "$scratch/nginx"
fi
"$scratch/venv/bin/pytest" "$here" "$@"
