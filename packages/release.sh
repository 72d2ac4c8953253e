#!/usr/bin/env bash
# Builds the release archive and the Debian package for this machine's architecture, and writes SHA256SUMS for all archives and
# packages in the output directory. The package is omitted without dpkg-dev.
# Without --binary, it compiles static binaries, which run on any Linux distribution.
# usage: release.sh [--binary CAUDAL] [DIRECTORY]
#   --binary CAUDAL    package this binary, and caudal-lake if that is in the same directory
#   DIRECTORY          where the files are written (default: the current directory)
set -Eeuo pipefail
repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

fail() {
    echo "release.sh: $1" >&2
    exit "${2:-1}"
}

binary=
if [ "${1:-}" = --binary ] && [ -n "${2:-}" ]; then
    binary=$(realpath -ms -- "$2")
    shift 2
fi
if [ $# -gt 1 ] || [[ ${1:-} == -* ]]; then fail "usage: release.sh [--binary CAUDAL] [DIRECTORY]" 2; fi
output=$(realpath -m -- "${1:-.}")

if [ -z "$binary" ]; then
    target=$(realpath -m "${CARGO_TARGET_DIR:-$repository/target}")
    binary=$target/release/caudal
    # In the repository, so that .cargo/config.toml applies.
    (cd "$repository" && CARGO_TARGET_DIR=$target packages/static.sh)
fi
read -r program version _ < <("$binary" --version) || fail "cannot run $binary --version"
[ "$program" = caudal ] || fail "$binary is not the caudal binary: it calls itself $program"
expected=$(sed -n 's/^version = "\(.*\)"/\1/p' "$repository/Cargo.toml")
[ "$version" = "$expected" ] || fail "$binary is version $version, but the documentation and the chart here are for $expected"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
name=caudal-$version-linux-$(uname -m)
root=$scratch/$name
install -D -m 755 "$binary" "$root/bin/caudal"
lake=$(dirname "$binary")/caudal-lake
if [ -e "$lake" ]; then
    install -m 755 "$lake" "$root/bin/"
else
    echo "release.sh: $lake does not exist, so the archive has no caudal-lake" >&2
fi
if [[ $(ldd "$binary" 2>&1) == *libc.so* ]]; then
    echo "release.sh: $binary is not static, so it needs this machine's C library or a newer one" >&2
fi
"$repository/packages/manual.sh" "$root"
(cd "$repository" && cp -r --parents config packages/{compose.yaml,container.toml,helm} "$root")

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$repository" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
# A broker looks for its key next to its configuration, so a working tree may have one in config/. The other options make the
# archive depend only on the contents of its files.
tar --create --directory "$scratch" --exclude cluster.key --sort=name --owner=0 --group=0 --numeric-owner --mode=u=rwX,go=rX \
    --mtime="@$SOURCE_DATE_EPOCH" "$name" | gzip --no-name >"$scratch/$name.tar.gz"
if command -v dpkg-shlibdeps >/dev/null; then
    "$repository/packages/deb.sh" "$binary" "$scratch" >/dev/null
else
    echo "release.sh: dpkg-dev is not installed, so there is no Debian package" >&2
fi
mkdir -p "$output"
shopt -s nullglob
for file in "$scratch"/*.tar.gz "$scratch"/*.deb; do
    mv "$file" "$output/"
    echo "$output/${file##*/}"
done
(cd "$output" && sha256sum caudal-*-linux-*.tar.gz caudal_*.deb >SHA256SUMS)
