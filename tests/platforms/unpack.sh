#!/usr/bin/env bash
# Unpacks packages of another Debian release or architecture, without their dependencies, from this machine's Debian mirror or from
# DEBIAN_MIRROR. It does not change the machine's package lists, and does nothing if DIRECTORY exists.
# usage: unpack.sh DIRECTORY RELEASE ARCHITECTURE PACKAGE…
set -Eeuo pipefail
directory=$1
release=$2
architecture=$3
shift 3
if [ -d "$directory" ]; then exit; fi

# shellcheck disable=SC2016 # a field of apt
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
[ -n "$mirror" ] || { echo "apt knows no Debian mirror: run apt-get update, or set DEBIAN_MIRROR to the URL of one" >&2; exit 1; }
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
[ -r "$keyring" ] || { echo "$keyring is missing: install the package debian-archive-keyring" >&2; exit 1; }
mkdir -p "$(dirname "$directory")"
scratch=$(mktemp -d "$directory.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
# apt downloads as its own user.
chown _apt "$scratch"
cd "$scratch"
mkdir -p lists/partial cache root
echo "deb [arch=$architecture signed-by=$keyring] $mirror $release main" >sources.list
options=(-qq -o "Dir::Etc::SourceList=$PWD/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists"
    -o Dir::State::Status=/dev/null -o "Dir::Cache=$PWD/cache" -o "APT::Architecture=$architecture" -o Acquire::Languages=none)
apt-get "${options[@]}" update --error-on=any
for package in "$@"; do
    # A kernel's package has its version in its name, and a metapackage depends on the current one.
    if [[ $package == linux-image-* ]]; then
        package=$(apt-cache "${options[@]}" depends "$package" | awk '$1 == "Depends:" && $2 ~ /^linux-image/ { print $2 }')
    fi
    apt-get "${options[@]}" download "$package"
done
for file in ./*.deb; do dpkg-deb --extract "$file" root; done
mv root "$directory"
