#!/usr/bin/env bash
# Runs the clients of this folder, and kcat, against a broker alone, a cluster of three, and one with a key. It goes on with the
# others where one needs what is not here. PIP_ARGS goes to pip; see ../brokers.sh.
# usage: run.sh [python|java|node|rust|kcat]...     without arguments, all of them
set -Eeuo pipefail
all="python java node rust kcat"
clients=${*:-$all}
for client in $clients; do
    [[ " $all " == *" $client "* ]] || { echo "there is no client \"$client\"; choose from: $all" >&2; exit 2; }
done
wanted() { [[ " $clients " == *" $1 "* ]]; }
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=examples/brokers.sh
source "$here/../brokers.sh"

# there COMMAND PACKAGE: whether there is a command, and what to install where there is none.
there() {
    if command -v "$1" >/dev/null; then return; fi
    echo "!!! SKIPPED: a client that needs $1, which is not here: install $2"
    return 1
}

if wanted python; then
    python3 -m venv "$scratch/venv"
    # shellcheck disable=SC2086 # several arguments
    "$scratch/venv/bin/pip" install --quiet --disable-pip-version-check ${PIP_ARGS:-} \
        confluent-kafka==2.16.2 kafka-python==3.0.13 aiokafka==0.15.0 cramjam==2.15.0 python-snappy==0.7.3 lz4==4.4.5 zstandard==0.26.0
fi
java=no node=no rust=no kcat=no
if wanted java && there javac default-jdk-headless && there mvn maven; then
    mvn --quiet --batch-mode -f "$here/pom.xml" dependency:copy-dependencies \
        -DincludeScope=runtime "-DoutputDirectory=$scratch/jars"
    java=yes
fi
if wanted node && there node nodejs && there npm npm; then
    npm install --silent --no-audit --no-fund --prefix "$scratch" kafkajs@2.2.4
    node=yes
fi
rust_wanted=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$here/rust/Cargo.toml")
if wanted rust && there cargo rustup; then
    if printf '%s\n' "$rust_wanted" "$(rustc --version | cut -d' ' -f2)" | sort -CV; then
        rust=${CARGO_TARGET_DIR:-$root/target}/kafka-client
        (cd "$here/rust" && cargo build --quiet --locked --target-dir "$rust")
    else
        echo "!!! SKIPPED: a client that needs Rust $rust_wanted, and this is $(rustc --version)"
    fi
fi
if wanted kcat && there kcat kcat; then kcat=yes; fi

run() {
    local brokers topic=kcat-$RANDOM
    for program in clients administer; do
        if wanted python; then "$scratch/venv/bin/python" "$here/$program.py" "$@"; fi
    done
    if [ "$java" = yes ]; then
        java -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$scratch/jars/*" "$here/Clients.java" "$@"
        java -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$scratch/jars/*" "$here/Shared.java" "$1"
    fi
    if [ "$node" = yes ]; then
        KAFKAJS_NO_PARTITIONER_WARNING=1 NODE_PATH=$scratch/node_modules node "$here/clients.js" "$@"
    fi
    if [ "$rust" != no ]; then "$rust/debug/clients" "$@"; fi
    if [ "$kcat" = yes ]; then
        brokers=$(IFS=,; echo "$*")
        seq 100 | kcat -b "$brokers" -P -t "$topic"
        kcat -b "$brokers" -C -t "$topic" -o beginning -e -q | sort -n | cmp - <(seq 100)
        echo "100 records, written and read by kcat"
    fi
}
with_brokers kafka run

secured() {
    caudal() { "$CAUDAL_BIN" --quiet "$@"; }
    caudal topic create orders wages >/dev/null
    caudal user create root --admin --for librdkafka >root.conf
    caudal user create shop --for kcat >shop.conf
    caudal user create python --for kafka-python >python.json
    # These characters need escapes in SCRAM, in JAAS or in Java's properties.
    printf '%s' 'a "b" \ río' | caudal user create 'java=1,2' --admin --password-stdin --for kafka >java.properties
    caudal user certificate shop
    for user in shop python; do caudal access allow "$user" produce,consume orders --group 'shop-*' >/dev/null; done
    if wanted python; then "$scratch/venv/bin/python" "$here/secured.py"; fi
    if [ "$java" = yes ]; then
        java -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$scratch/jars/*" "$here/Secured.java"
    fi
    if [ "$kcat" = yes ]; then
        for mechanism in SCRAM-SHA-256 SCRAM-SHA-512 PLAIN; do
            echo kcat | kcat -q -F <(sed "s/SCRAM-SHA-256/$mechanism/" shop.conf) -P -t orders
        done
        [ "$(kcat -q -F shop.conf -C -t orders -o beginning -e | grep -c kcat)" = 3 ]
        echo "kcat: three mechanisms"
    fi
}
if wanted python || wanted java || wanted kcat; then with_secured_brokers secured; fi
