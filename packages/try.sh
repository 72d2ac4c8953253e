#!/usr/bin/env bash
# Installs the Debian package on a copy of this machine's root, lays out the container's root, and in each starts the broker as
# it is started there, writes a record, reads it and loads it into a table. Needs root, overlayfs and dpkg-dev. Nothing of the machine
# is changed, and its ports are not used: all that is mounted, written and started here is gone with its namespaces.
# The package is installed as an upgrade of older ones. CAUDAL_RELEASED may name a binary of the previous release for the first of them.
# usage: try.sh BINARY LAKE_BINARY
set -Eeuo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# The caller's own client settings must not apply.
unset CAUDAL_PROFILE CAUDAL_BROKERS CAUDAL_CLUSTER_KEY

# A machine that is a container itself may allow none of this.
possible() {
    # shellcheck disable=SC2016 # for the other shell
    unshare --mount --net --pid --fork --kill-child sh -c 'mount -t tmpfs tmpfs "$1" && cd "$1" && mkdir root changed work &&
        mount -t overlay overlay -o lowerdir=/,upperdir=changed,workdir=work root' sh "$1" 2>/dev/null
}

if [ "${3:-}" != inside ]; then
    scratch=$(mktemp -d)
    trap 'rmdir "$scratch"' EXIT
    if ! possible "$scratch"; then
        echo "!!! SKIPPED: the package and the container: this machine allows no namespaces, or no overlay of its root"
        exit
    fi
    unshare --mount --net --pid --fork --kill-child "$0" "$(realpath "$1")" "$(realpath "$2")" inside "$scratch"
    exit
fi
scratch=$4
mount -t tmpfs tmpfs "$scratch"
binary=$scratch/bin/caudal
install -D "$1" "$binary"
install "$2" "$binary-lake"
ip link set lo up
# As a container has one beside its loopback interface.
outside=172.17.0.2
ip address add "$outside/32" dev lo

wrong() {
    echo "packages/try.sh: $*" >&2
    exit 1
}

# system ROOT: mounts there what every system has, and every container.
system() {
    mkdir -p "$1/proc" "$1/dev"
    mount -t proc proc "$1/proc"
    mount --bind /dev "$1/dev"
}

# try ROOT USER ADDRESS COMMAND…: starts a broker, writes, reads and loads a record, and stops it.
try() {
    local root=$1 user=$2 address=$3 ready broker
    shift 3
    exec {said}< <(exec chroot --userspec="$user" "$root" "$@" 2>"$scratch/log")
    broker=$!
    read -r -t 60 -u "$said" ready || wrong "no broker: $(cat "$scratch/log")"
    echo "$ready"
    chroot "$root" /usr/bin/caudal topic create -b "$address" greetings
    echo hello | chroot "$root" /usr/bin/caudal produce -b "$address" greetings
    [ "$(chroot "$root" /usr/bin/caudal consume -b "$address" greetings -e)" = hello ] || wrong "another record came back"
    echo '{"greeting": "hello"}' | chroot "$root" /usr/bin/caudal produce -b "$address" greetings
    # Unlike caudal, it does not look for the key's file.
    CAUDAL_CLUSTER_KEY=${CAUDAL_CLUSTER_KEY:-$(cat "$root/etc/caudal/cluster.key" 2>/dev/null)} \
        chroot "$root" /usr/bin/caudal-lake run -b "$address" greetings --to /tables --exit-at-end
    [ -n "$(find "$root/tables/caudal/greetings" -name '*.parquet')" ] || wrong "caudal-lake wrote no data file"
    rm -r "$root/tables"
    chroot "$root" /usr/bin/caudal topic delete -b "$address" greetings --yes
    kill "$broker"
    wait "$broker" || wrong "it stopped with exit code $?: $(cat "$scratch/log")"
}

# upgrade_to BINARY: installs its package over the one that is installed. apt exits with 0 also when it does nothing.
upgrade_to() {
    rm -f "$root"/caudal_*.deb
    "$here/deb.sh" "$1" "$root"
    chroot "$root" sh -c 'apt-get install --yes --quiet -o Dpkg::Use-Pty=0 /caudal_*.deb' </dev/null
    cmp -s "$1" "$root/usr/bin/caudal" || wrong "apt did not upgrade to $("$1" --version)"
}

# older TEXT: creates a stand-in for an older binary, whose --version prints "caudal TEXT". Prints its path.
older() {
    printf '#!/bin/sh\necho "caudal %s"\n' "$1" >"$scratch/older"
    chmod +x "$scratch/older"
    echo "$scratch/older"
}

echo "--- the Debian package"
[ ! -e /etc/caudal ] && [ ! -e /var/lib/caudal ] || wrong "a broker is installed on this machine: try it on another"
root=$scratch/debian
mkdir "$root" "$scratch/changed" "$scratch/work"
mount -t overlay overlay -o "lowerdir=/,upperdir=$scratch/changed,workdir=$scratch/work" "$root"
system "$root"
upgrade_to "${CAUDAL_RELEASED:-$(older '0.8.0 (build 20200101000000.nogit)')}"
echo '# edited by the operator' >>"$root/etc/caudal/broker.toml"
# Builds of this version: two commits of one second whose hashes sort the other way, and a later one without Git.
read -r _ version _ < <("$binary" --version)
for build in 20200101000000.99.gfffffff 20200101000000.100.g0000000 20200101000001.nogit; do
    upgrade_to "$(older "$version (build $build)")"
done
upgrade_to "$binary"
grep -q 'edited by the operator' "$root/etc/caudal/broker.toml" || wrong "an upgrade replaces the configuration"
unit=$root/usr/lib/systemd/system/caudal.service
says() { sed -n "s/^$1=//p" "$unit"; }
[ -e "$root$(says Documentation | sed 's|^file://||')" ] || wrong "the unit's documentation is not installed"
for page in "$root"/usr/share/doc/caudal/{.,docs,docs/guides,docs/reference,examples/*}/*.md; do
    while read -r link; do
        [ -e "$(dirname "$page")/$link" ] || wrong "${page#"$root"} links to $link, which is not installed"
    done < <(grep -oP '\]\(\K[^):#]+(?=[)#])' "$page")
done
user=$(says User):$(says Group)
# shellcheck disable=SC2046 # a command line
if timeout 60 chroot --userspec="$user" "$root" $(says ExecStart); then wrong "the unit starts on an empty data directory"; fi
chroot --userspec="$user" "$root" caudal serve -c /etc/caudal/broker.toml --init
# shellcheck disable=SC2046 # a command line
try "$root" "$user" 127.0.0.1:7171 $(says ExecStart)
echo "--- the same with a cluster key: the commands find it too, and then speak only TLS"
chroot "$root" sh -c "caudal security init && install -o ${user%:*} -m 600 cluster.key /etc/caudal/ && rm cluster.key"
# shellcheck disable=SC2046 # a command line
try "$root" "$user" "$outside" $(says ExecStart) --seeds "$outside"
key=$(cat "$root/etc/caudal/cluster.key")
rm "$root/etc/caudal/cluster.key"
chroot "$root" dpkg --purge caudal
[ ! -e "$root/etc/caudal" ] || wrong "a purge leaves the configuration"
[ -e "$root/var/lib/caudal/identity" ] || wrong "a purge takes the data"

echo "--- the container"
root=$scratch/container
"$here/image.sh" "$binary" "$root"
system "$root"
# A binary for tests is not static, as the image's is: its libraries go beside it.
for library in $({ ldd "$binary"; ldd "$binary-lake"; } 2>/dev/null | grep -oE '/[^ ]+'); do install -D "$library" "$root$library"; done
user=$(sed -n 's/^USER //p' "$here/Dockerfile")
chown "$user" "$root/var/lib/caudal"
read -r -a entry < <(sed -n 's/^ENTRYPOINT //p' "$here/Dockerfile" | tr -d '[],"')
refusal=$(timeout 60 chroot --userspec="$user" "$root" "${entry[@]}" 2>&1) && wrong "the container starts without a cluster key"
[[ $refusal == *'there is no cluster key'* ]] || wrong "the container does not ask for a cluster key: $refusal"
CAUDAL_ALLOW_INSECURE=true try "$root" "$user" "$outside:7171" "${entry[@]}"
echo "--- the same with a cluster key"
CAUDAL_CLUSTER_KEY=$key try "$root" "$user" "$outside" "${entry[@]}" --set security.require=true \
    --seeds "$outside" --set "node.host=$outside" --set peer.listen=0.0.0.0:7172
