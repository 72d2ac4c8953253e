#!/usr/bin/env bash
# Records the Iceberg tables of a release: one of each mode, and one each with sibling columns, merged spellings and lower-case names.
# Its binaries write them to a MinIO server on the loopback interface.
# Iceberg's paths are absolute, so lake/table/src/tests/releases.rs opens the tables under the same URLs.
#
#   RELEASE=COMMIT CAUDAL_BIN=FILE CAUDAL_LAKE_BIN=FILE record_tables.sh      needs minio and curl
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
: "${RELEASE:?}" "${CAUDAL_BIN:?}" "${CAUDAL_LAKE_BIN:?}"
# shellcheck source=examples/brokers.sh
source "$here/../../examples/brokers.sh"

unset CAUDAL_PROFILE CAUDAL_CLUSTER_KEY "${!AWS_@}"
endpoint=127.0.0.1:$(shuf -i 10240-32767 -n 1)
export AWS_ENDPOINT=http://$endpoint AWS_ALLOW_HTTP=true AWS_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
export AWS_ACCESS_KEY_ID=test-user AWS_SECRET_ACCESS_KEY=test-password NO_PROXY=127.0.0.1 no_proxy=127.0.0.1

# s3 PATH [CURL_ARGUMENT…]: a request to the bucket.
s3() {
    curl --silent --fail --retry 60 --retry-delay 1 --retry-connrefused --aws-sigv4 "aws:amz:$AWS_REGION:s3" \
        --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" "$AWS_ENDPOINT/tables$1" "${@:2}"
}

# put PARTITION KEY [ROW]: writes a row in the current mode, or deletes the key.
put() {
    local key=$2 value=${3:-}
    if [ "$mode" = debezium ]; then
        key="{\"id\": \"$key\"}"
        if [ -n "$value" ]; then value="{\"op\": \"u\", \"after\": $value}"; else value='{"op": "d", "after": null}'; fi
    fi
    echo "$value" | "$CAUDAL_BIN" --quiet produce t -p "$1" -k "$key" -H trace=7 --tombstone
}

# load NAME [FLAG…]: loads the topic into a table in the current mode.
load() { "$CAUDAL_LAKE_BIN" run t --mode "$mode" --to "s3://tables/$1" --exit-at-end "${@:2}"; }

start broker "" 127.0.0.1:0
CAUDAL_BROKERS=$(address grpc broker "${brokers[0]}")
export CAUDAL_BROKERS
HOME=$scratch MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY MINIO_UPDATE=off MINIO_BROWSER=off \
    minio server --quiet --address "$endpoint" "$scratch/minio" >"$scratch/minio.log" 2>&1 &
brokers+=($!)
s3 "" -X PUT

for mode in append upsert debezium; do
    "$CAUDAL_BIN" --quiet topic create t -p 2
    put 0 a '{"n": 1}'
    put 0 b '{"n": 2}'
    put 0 c '{"n": 3, "N": "renamed", "tags": ["x", "y"], "user": {"id": 7}}'
    # With more rows, two deletes do not cause a merge, so a delete file remains.
    for key in {1..9}; do put 0 "$key" '{"padding": true}'; done
    put 1 d '{"n": 4}'
    put 1 e '{'
    load "$mode"
    put 0 a '{"n": 5, "added": true}'
    put 0 b
    put 1 f '{"n": "many"}'
    load "$mode"
    "$CAUDAL_BIN" --quiet topic delete t --yes
done

# `code` and `user.id` change their types. The table must also remember its declared type and its partitioning.
mode=append
"$CAUDAL_BIN" --quiet topic create t
put 0 a '{"at": "2026-01-05T00:00:00Z", "code": 1, "user": {"id": 7}, "total": "1.50"}'
load siblings --column 'total=decimal(12,2)' --partition-by 'month(at)'
put 0 b '{"at": "2026-02-05T00:00:00Z", "code": true, "user": {"id": "seven"}, "total": "free"}'
load siblings
put 0 c '{"at": "2026-02-06T00:00:00Z", "code": "x"}'
load siblings

# `Total` and `total` share a column. `Code` and `code` do not, because one record has both. `order.net` becomes `order_net`.
# The first record has both keys of `clicks`, because the reader in the tests rejects a file whose struct lacks a later field.
"$CAUDAL_BIN" --quiet topic delete t --yes
"$CAUDAL_BIN" --quiet topic create t
put 0 a '{"Total": 1, "Code": "A", "order.net": 10, "clicks": {"aB3": 1, "Ab3": 10}}'
load spellings
put 0 b '{"total": 2, "Code": "B", "code": "b", "order.net": 20, "clicks": {"Ab3": 20}}'
load spellings

# The table must remember the flag, and the field that belongs to each column.
"$CAUDAL_BIN" --quiet topic delete t --yes
"$CAUDAL_BIN" --quiet topic create t
put 0 a '{"Code": "A", "code": "a", "Clicks": {"aB3": 1, "Ab3": 10}}'
load lowercase --lowercase-names

s3 "" | grep -oP '(?<=<Key>)[^<]+' | while read -r key; do
    s3 "/$key" --create-dirs --output "$scratch/tables/$key"
done
tar --sort=name --owner=0 --group=0 --numeric-owner --mtime=@0 --use-compress-program='gzip -9n' \
    -cf "$here/releases/$RELEASE/tables.tar.gz" -C "$scratch" tables
