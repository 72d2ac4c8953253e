#!/usr/bin/env bash
# Webhooks from the vendors' own libraries, and the scripts, workers and nginx configuration of the guides to webhooks and queues.
# usage: run.sh [PYTEST_ARGUMENT…]
# Needs node, npm, openssl, and nginx or apt-get. CAUDAL_BIN: see tests/testbed/env.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
use_caudal
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile pytest==9.2.0 \
    google-cloud-pubsub==2.44.1 google-api-core==2.46.2 google-auth==2.63.7 grpcio==1.86.1
# The vendors' libraries only sign and build requests. No API client is created, so they send no telemetry.
npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$scratch" stripe@23.4.0 @octokit/webhooks-methods@6.0.0 \
    @shopify/shopify-api@13.1.0 standardwebhooks@1.4.2 cloudevents@10.0.0 @google-cloud/pubsub@5.3.1 google-auth-library@10.9.1
# A module finds packages only next to itself.
cp "$here/requests.mjs" "$scratch"
export VENDOR_REQUESTS=$scratch/requests.mjs NODE_MODULES=$scratch/node_modules
# Without cached bytecode, each worker takes seconds to import its library.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$scratch/pycache

PATH=$PATH:/usr/sbin:$scratch/nginx/usr/sbin
if ! command -v nginx >/dev/null; then
    # Installing the package would start a server on port 80.
    (cd "$scratch" && { apt-get -qq download nginx 2>/dev/null || { apt-get -qq update && apt-get -qq download nginx; }; })
    dpkg-deb --extract "$scratch"/nginx_*.deb "$scratch/nginx"
fi
"$scratch/venv/bin/pytest" "$here" "$@"
