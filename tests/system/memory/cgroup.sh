#!/usr/bin/env bash
# Runs memory tests with their broker in a child cgroup of MIB, which is removed afterwards. Run one test at a time. Needs root.
# usage: cgroup.sh MIB COMMAND…
set -euo pipefail
bytes=$(($1 << 20))

own=$(awk -F: '$2 ~ /(^|,)memory(,|$)/ { print $3 }' /proc/self/cgroup)
if [ -n "$own" ]; then
    parent=/sys/fs/cgroup/memory$own
else
    parent=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)
    # In version 2, a cgroup with processes cannot limit its children. So this script gets a scope, and moves to a leaf of it.
    if [[ $parent == */caudal-memory-$$.scope ]]; then
        mkdir "$parent/clients"
        echo $$ >"$parent/clients/cgroup.procs"
        echo +memory >"$parent/cgroup.subtree_control"
    elif ! grep -qw memory "$parent/cgroup.subtree_control"; then
        exec systemd-run --quiet --scope --unit "caudal-memory-$$" --property Delegate=yes "$0" "$@"
    fi
fi

child=$parent/caudal-broker-$$
mkdir "$child"
trap 'rmdir "$child"' EXIT
if [ -n "$own" ]; then
    echo "$bytes" >"$child/memory.limit_in_bytes"
    echo 0 >"$child/memory.swappiness"
    # Version 1 counts sockets separately, and only if they have a limit. This one is too high to help the broker.
    echo $((8 * bytes)) >"$child/memory.kmem.tcp.limit_in_bytes"
else
    echo "$bytes" >"$child/memory.max"
    if [ -e "$child/memory.swap.max" ]; then echo 0 >"$child/memory.swap.max"; fi
fi
CAUDAL_TEST_CGROUP=$child "${@:2}"
