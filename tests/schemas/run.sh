#!/usr/bin/env bash
# The schema registry's clients on an open broker and a secured cluster, and the comparison with Python's schema libraries.
# usage: run.sh [python] [java] [node] [protobuf] [oracles]    (default: all)
# CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"
# shellcheck source=tests/engines/jars.sh
source "$here/../engines/jars.sh"

if [ $# -eq 0 ]; then set -- python java node protobuf oracles; fi
tests=() packages=()
for part in "$@"; do
    case $part in
    python) tests+=("$here/clients/test_python.py") ;;
    java)
        fetch schemas "$here/clients/pom.xml"
        tests+=("$here/clients/test_programs.py::test_java")
        ;;
    node)
        npm install --silent --no-audit --no-fund --prefix "$scratch" @kafkajs/confluent-schema-registry@3.9.0
        tests+=("$here/clients/test_programs.py::test_kafkajs")
        ;;
    protobuf)
        (cd "$here/clients/go" && go build -o "$scratch/go-exchange" .)
        packages+=(grpcio-tools==1.86.1)
        tests+=("$here/clients/test_protobuf_maps.py")
        ;;
    oracles) tests+=("$here/oracles") ;;
    *) echo "unknown part '$part': use python, java, node, protobuf or oracles" >&2; exit 2 ;;
    esac
done
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile \
    pytest==9.2.0 'confluent-kafka[avro,json,protobuf]==2.16.2' avro==1.12.2 jsonschema==4.26.0 protobuf==7.37.1 "${packages[@]}"

export CLASSPATH="$kept/schemas/*" NODE_PATH=$scratch/node_modules GO_EXCHANGE=$scratch/go-exchange
"$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "${tests[@]}"
