#!/usr/bin/env bash
# Makes a Debian package of a binary: with the systemd unit, a configuration and a user. It needs dpkg-dev, and runs on the
# oldest release that the package is for: a binary needs the C library that it was built with, or a newer one.
# It includes caudal-lake if that is in the same directory as BINARY.
# usage: deb.sh BINARY [FOLDER]       FOLDER takes the package and is the current one unless told otherwise
set -Eeuo pipefail
binary=$(realpath "$1")
folder=$(realpath "${2:-.}")
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
config=$here/../config
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
root=$scratch/debian/caudal

install -D -m 755 "$binary" "$root/usr/bin/caudal"
lake=$(dirname "$binary")/caudal-lake
if [ -e "$lake" ]; then
    install -m 755 "$lake" "$root/usr/bin/"
else
    echo "deb.sh: $lake does not exist, so the package has no caudal-lake" >&2
fi
install -d "$root/etc/caudal" "$root/usr/lib/systemd/system" "$root/usr/share/doc/caudal" "$root/DEBIAN"
sed 's|^dir = .*|dir = "/var/lib/caudal"|' "$config/broker.toml" >"$root/etc/caudal/broker.toml"
sed 's|/usr/local/bin/|/usr/bin/|' "$config/caudal.service" >"$root/usr/lib/systemd/system/caudal.service"
"$here/manual.sh" "$root/usr/share/doc/caudal"
cp "$here/../LICENSE" "$root/usr/share/doc/caudal/copyright"
install -m 755 "$here"/debian/* "$root/DEBIAN/"
echo /etc/caudal/broker.toml >"$root/DEBIAN/conffiles"

cat >"$scratch/debian/control" <<END
Source: caudal

Package: caudal
Architecture: any
END
libraries=$(cd "$scratch" && dpkg-shlibdeps -O "$root"/usr/bin/*)
libraries=${libraries#shlibs:Depends=}
# "caudal VERSION (build BUILD)" gives VERSION+BUILD.
version=$("$binary" --version | sed -E 's/^caudal //; s/ \(build (.*)\)$/+\1/')
cat >"$root/DEBIAN/control" <<END
Package: caudal
Version: $version
Architecture: $(dpkg --print-architecture)
Maintainer: The maintainers of Caudal
Depends: passwd${libraries:+, $libraries}
Recommends: ca-certificates
Section: net
Priority: optional
Description: self-hosted log broker
 Partitioned, append-only logs that keep what they acknowledged, behind a
 gRPC API, in one binary and one data folder.
 .
 The manual begins at /usr/share/doc/caudal/docs/README.md.
END
chmod -R u=rwX,go=rX "$root"
dpkg-deb --root-owner-group -Zgzip -z6 --build "$root" "$folder"
