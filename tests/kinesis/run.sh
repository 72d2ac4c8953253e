#!/usr/bin/env bash
# The clients of Amazon Kinesis on one broker, on a secured one, and on three that are killed while a stream gains shards.
# usage: run.sh [boto3] [cli] [java] [node] [kcl] [flink]    (default: all)
# CAUDAL_BIN: see examples/brokers.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"
# shellcheck source=tests/engines/jars.sh
source "$here/../engines/jars.sh"

# compile JARS CLASS
compile() {
    fetch "kinesis-$1" "$here/jars/$1/pom.xml"
    javac -proc:none -cp "$kept/kinesis-$1/*" -d "$scratch/classes" "$here/$2.java"
}

if [ $# -eq 0 ]; then set -- boto3 cli java node kcl flink; fi
packages=(pytest==9.2.0 boto3==1.45.8)
tests=("$here/test_ledger.py")
sdks=()
for client in "$@"; do
    case $client in
    boto3) sdks+=(boto3); tests+=("$here/test_security.py" "$here/test_model.py") ;;
    cli) sdks+=(cli); packages+=(awscli==1.46.3) ;;
    java) sdks+=(java); compile kcl SdkDriver ;;
    node) sdks+=(node); npm install --silent --no-audit --no-fund --prefix "$scratch" @aws-sdk/client-kinesis@3.1186.0 ;;
    kcl)
        compile kcl KclWorker
        packages+=("moto[dynamodb]==5.2.7" flask==3.1.3 flask-cors==6.0.5)
        tests+=("$here/test_kcl.py")
        ;;
    flink) compile flink FlinkCopy; tests+=("$here/test_flink.py") ;;
    *) echo "unknown client '$client': use boto3, cli, java, node, kcl or flink" >&2; exit 2 ;;
    esac
done
if [ ${#sdks[@]} -gt 0 ]; then tests+=("$here/test_sdks.py"); fi
python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile "${packages[@]}"
# Without cached bytecode, each call of the AWS CLI takes seconds.
unset PYTHONDONTWRITEBYTECODE
export PYTHONPYCACHEPREFIX=$scratch/pycache

export KINESIS_SDKS="${sdks[*]}" KINESIS_JARS=$kept KINESIS_CLASSES=$scratch/classes NODE_PATH=$scratch/node_modules
"$scratch/venv/bin/pytest" --basetemp "$scratch/pytest" "${tests[@]}"
