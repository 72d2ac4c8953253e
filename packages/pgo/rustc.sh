#!/bin/sh
# Cargo's wrapper for the workspace's crates in build.sh. Unlike RUSTFLAGS, it lets both builds share the compiled dependencies.
exec "$@" "$PGO_FLAG"
