name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Pinned so that a new lint does not fail an unrelated change. A toolchain file would make every user download this version.
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # The fault tests mount file systems and create network namespaces.
      - name: Run the checks as root
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  # Unlike the emulator of `.ci/long arm`, real processors show weak memory ordering.
  arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Run the quick suite
        run: cargo test --locked --workspace
      - name: Kill brokers under load
        run: cargo test --locked -p caudal-tests --test system -- "kill::"

  # macOS is experimental and has no release files, so it does not hold up a release.
  macos:
    if: github.ref_type != 'tag'
    runs-on: macos-15
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build
        run: cargo build --locked --bin caudal
      - name: Write and read a record, with a terminal's default limit of descriptors
        run: |
          export PATH="$PWD/target/debug:$PATH"
          ulimit -Sn 256
          for nodes in 1 3; do
            caudal dev --nodes "$nodes" --set shards=2 --topic orders -- \
              sh -c 'echo hello | caudal produce orders && caudal consume orders -e | grep -x hello'
          done
