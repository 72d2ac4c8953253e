#!/usr/bin/env bash
# Prints the changelog's section for a release. It fails unless the tag is the workspace's version, and that section is released.
# usage: release-notes.sh TAG [URL]      URL precedes the targets of links into docs/
set -Eeuo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
    echo "release-notes.sh: $1" >&2
    exit "${2:-1}"
}

[ $# -eq 1 ] || [ $# -eq 2 ] || fail "usage: release-notes.sh TAG [URL]" 2
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
[ "$1" = "v$version" ] || fail "the tag is $1, but Cargo.toml has version $version: tag the commit v$version"
notes=$(awk -v heading="## $version" '/^## / { inside = $0 == heading; next } inside' CHANGELOG.md)
[ -n "$notes" ] || fail "CHANGELOG.md has no section \"## $version\": add it, or remove \"(unreleased)\" from its heading"
printf '%s\n' "${notes//"](docs/"/"](${2:-}docs/"}"
