# shellcheck shell=bash
# The jars of Java programs, which are kept in the target directory. Source examples/brokers.sh first.
kept=$(realpath -m "${CARGO_TARGET_DIR:-${root:?}/target}/engines")
# Short runs on few cores: small heaps, and no optimizing compiler. This variable overrides the command line.
export _JAVA_OPTIONS="-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC"

# fetch NAME [POM]: copies the dependencies of POM, by default jars/NAME/pom.xml, to $kept/NAME, unless they are there.
fetch() {
    local pom=${2:-$root/tests/engines/jars/$1/pom.xml}
    if cmp -s "$pom" "$kept/$1.pom"; then return; fi
    rm -rf "${kept:?}/$1"
    mvn --quiet --batch-mode -f "$pom" dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$kept/$1"
    cp "$pom" "$kept/$1.pom"
}
