#!/usr/bin/env bash
# Lays out what a container of a broker holds: a static binary, its configuration, and the caudal-lake in the same directory.
# usage: image.sh BINARY FOLDER
set -Eeuo pipefail
binary=$1
root=$2
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

install -D -m 755 "$binary" "$root/usr/bin/caudal"
install -m 755 "$(dirname "$binary")/caudal-lake" "$root/usr/bin/"
# For caudal-lake's connections to object stores and schema registries.
install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
install -D -m 644 "$here/container.toml" "$root/etc/caudal/broker.toml"
# The names in /etc/hosts, then those of other containers: without this file the C library asks the network first.
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
# A new volume belongs to whom its folder in the image belongs to.
install -d -m 775 "$root/var/lib/caudal"
# /tmp, for `caudal dev` and for CSV from a pipe. COPY keeps the modes of a directory's contents but not its own, so it needs a parent.
install -d -m 1777 "$root/tmp-parent/tmp"
