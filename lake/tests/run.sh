#!/usr/bin/env bash
# Runs caudal-lake against a broker, and reads its tables with other programs.
#
#   run.sh [PYTEST_ARGUMENT…]           DuckDB and PyIceberg, on tables in a directory
#   run.sh minio [PYTEST_ARGUMENT…]     the same on S3; needs minio in PATH, or micromamba to install it
#   run.sh spark [PYTEST_ARGUMENT…]     Spark; needs a JDK and Maven
#
# CAUDAL_LAKE_FAULTS is the number of faults in test_faults.py. CAUDAL_BIN and CAUDAL_LAKE_BIN: see setup.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=lake/tests/setup.sh
source "$here/setup.sh"
use_python "$here/requirements.txt"

case ${1:-} in
minio)
    PATH=$PATH:$lake_target/minio/bin
    if ! command -v minio >/dev/null; then
        command -v micromamba >/dev/null || { echo "neither minio nor micromamba is installed" >&2; exit 1; }
        micromamba create --quiet --yes --prefix "$lake_target/minio" --channel conda-forge minio-server
    fi
    set -- --minio "${@:2}"
    ;;
spark)
    # shellcheck source=tests/engines/jars.sh
    source "$root/tests/engines/jars.sh"
    fetch iceberg-spark "$here/spark/pom.xml"
    export ICEBERG_JARS=$kept/iceberg-spark
    use_python "$here/spark/requirements.txt"
    set -- spark "${@:2}"
    ;;
esac
cd "$here"
python3 -m pytest --basetemp "$scratch/tests" "$@"
