#!/usr/bin/env bash
# Checks the image, the Helm chart, the Compose file, the release files and the workflows. The image runs under Podman, and the
# chart's rendered commands in namespaces. Needs root, kcat, dpkg-dev, podman with runc, netavark, aardvark-dns and iptables,
# openssl, and helm, docker-compose, actionlint, etcd, kube-apiserver and kube-controller-manager in PATH or micromamba to install them.
# usage: run.sh [PYTEST_ARGUMENT…]
# CAUDAL_BIN names a binary; without it, one is built.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/testbed/env.sh
source "$here/../testbed/env.sh"
use_caudal

why=$(python3 -c 'from tests.faults import network; print(network.unusable() or "")')
if [ -n "$why" ]; then
    echo "!!! SKIPPED: the deployment checks: $why"
    exit
fi
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
tools=(helm docker-compose actionlint etcd kube-apiserver kube-controller-manager)
if ! hash "${tools[@]}" 2>/dev/null; then
    command -v micromamba >/dev/null || { echo "install ${tools[*]}, or micromamba" >&2; exit 1; }
    micromamba create --quiet --yes --prefix "$scratch/tools" --channel conda-forge kubernetes-helm=4.2.0 docker-compose=5.5.1 actionlint \
        etcd kubernetes-server=1.34.3
    PATH=$PATH:$scratch/tools/bin
fi
actionlint "$root"/.github/workflows/*.yml
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check pytest==9.2.0 kubernetes-validate==1.37.0 PyYAML==6.0.3

# All mounts and processes end with these namespaces.
unshare --mount --net --pid --fork --kill-child --mount-proc \
    "$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "$here" "$@"
