#!/usr/bin/env bash
# The official clients of Google Cloud Pub/Sub on one broker, on three that are killed, and on a secured one.
# usage: run.sh [python] [go] [java] [node]    (default: all)
# With CAUDAL_LONG, python also runs Celery and Relé, and checks the cost of a listing, which needs ss.
# CAUDAL_ROUNDS (1): how often each broker is killed. CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"
# shellcheck source=tests/engines/jars.sh
source "$here/../engines/jars.sh"

if [ $# -eq 0 ]; then set -- python go java node; fi
packages=(pytest==9.2.0)
tests=("$here/test_history.py" "$here/test_clients.py")
for client in "$@"; do
    case $client in
    python)
        packages+=(google-cloud-pubsub==2.44.1 google-api-core==2.46.2 google-auth==2.63.7 grpcio==1.86.1)
        tests+=("$here/features")
        if [ -n "${CAUDAL_LONG:-}" ]; then
            packages+=(celery==5.7.0 kombu==5.7.0 google-cloud-monitoring==2.32.0 rele==1.17.2)
            tests+=("$here/test_frameworks.py" "$here/test_cost.py")
        fi
        ;;
    go) (cd "$here/go" && go build -o "$scratch/go-driver" .) ;;
    java)
        fetch pubsub "$here/pom.xml"
        export CLASSPATH="$scratch/classes:$kept/pubsub/*"
        javac -proc:none -d "$scratch/classes" "$here/Driver.java"
        ;;
    node)
        npm install --silent --no-audit --no-fund --prefix "$scratch" @google-cloud/pubsub@5.3.1 google-auth-library@10.9.1
        tests+=("$here/test_crashes.py")
        ;;
    *) echo "unknown client '$client': use python, go, java or node" >&2; exit 2 ;;
    esac
done
# Without cached bytecode, each driver takes seconds to import the library.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$scratch/pycache
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile "${packages[@]}"

export PUBSUB_CLIENTS="$*" PATH=$scratch:$PATH NODE_PATH=$scratch/node_modules
"$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "${tests[@]}"
