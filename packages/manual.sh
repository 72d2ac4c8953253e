#!/usr/bin/env bash
# Copies the manual, and the other files to which its guides and reference pages link, in the layout of the repository.
# usage: manual.sh DIRECTORY
set -Eeuo pipefail
directory=$(realpath "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Not all of config/, where a working tree may have a cluster key.
cp -r --parents README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE docs proto/caudal/v1 config/cluster/*.toml "$directory"
grep -ohP '\]\(\.\./\.\./\K[^)#]+' docs/{guides,reference}/*.md | sort -u | xargs cp --parents -t "$directory"
# The README of an example links to the files beside it.
for readme in "$directory"/examples/*/README.md; do
    example=$(dirname "${readme#"$directory"/}")
    while read -r file; do
        cp --parents -t "$directory" "$example/$file"
    done < <(grep -oP '\]\(\K[^):#/]+(?=[)#])' "$readme")
done
