name: Simulator search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Search with new seeds
        shell: bash
        run: tests/sim/search.sh --seconds 7200 2>&1 | tee search.log
      # A seed replays only on the commit on which it failed.
      - name: Keep the report
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: search-${{ github.sha }}
          path: search.log
