#!/usr/bin/env bash
# Runs caudal-lake against a broker, and reads its tables with other programs.
#
#   run.sh [PYTEST_ARGUMENT…]           DuckDB and PyIceberg, on tables in a directory
#   run.sh minio [PYTEST_ARGUMENT…]     the same on S3; needs minio in PATH, or micromamba to install it
#   run.sh spark [PYTEST_ARGUMENT…]     Spark; needs a JDK and Maven
#   run.sh postgres [PYTEST_ARGUMENT…]  PostgreSQL through Debezium; needs PostgreSQL, a JDK, Maven and kcat
#   run.sh rest [PYTEST_ARGUMENT…]      Apache's REST catalog server; needs a JDK, Maven, openssl, ip and network namespaces
#   run.sh nessie [PYTEST_ARGUMENT…]    Nessie and MinIO; needs Java 21 or later, Maven, minio or micromamba, ip and network namespaces
#
# CAUDAL_LAKE_FAULTS is the number of faults in test_faults.py. CAUDAL_BIN and CAUDAL_LAKE_BIN: see setup.sh.
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=lake/tests/setup.sh
source "$here/setup.sh"
use_python "$here/requirements.txt"

use_minio() {
    PATH=$PATH:$lake_target/minio/bin
    if ! command -v minio >/dev/null; then
        command -v micromamba >/dev/null || { echo "neither minio nor micromamba is installed" >&2; exit 1; }
        micromamba create --quiet --yes --prefix "$lake_target/minio" --channel conda-forge minio-server
    fi
}

isolated=()
case ${1:-} in
rest | nessie)
    # shellcheck source=tests/engines/jars.sh
    source "$root/tests/engines/jars.sh"
    fetch "iceberg-$1" "$here/$1/pom.xml"
    OUTER_NETWORK=$(readlink /proc/self/ns/net)
    export ICEBERG_JARS=$kept/iceberg-$1 OUTER_NETWORK
    isolated=(unshare --map-root-user --net sh -ec 'ip link set lo up; exec "$@"' sh)
    if [ "$1" = nessie ]; then
        use_minio
        set -- "$@" --minio
    fi
    ;;
minio)
    use_minio
    set -- --minio "${@:2}"
    ;;
postgres)
    # shellcheck source=tests/engines/jars.sh
    source "$root/tests/engines/jars.sh"
    fetch connect
    fetch debezium
    export ENGINE_JARS=$kept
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
"${isolated[@]}" python3 -m pytest --basetemp "$scratch/tests" "$@"
