name: Long checks

on:
  schedule:
    - cron: "43 5 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      # Some parts build the previous release from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      # The parts platforms and arm unpack Debian's packages, for which Ubuntu has neither the keys nor a mirror.
      - name: Install Debian's keyring, and choose a mirror
        env:
          MIRROR: ${{ vars.DEBIAN_MIRROR }}
        run: |
          sudo apt-get -q update
          sudo apt-get -q install -y --no-install-recommends debian-archive-keyring debootstrap
          mirror=${MIRROR:-$(sed -n 's|^DEF_MIRROR="\(.*/debian\)"$|\1|p' /usr/sbin/debootstrap)}
          if [ -z "$mirror" ]; then
            echo "::warning::debootstrap has no default Debian mirror: set the repository variable DEBIAN_MIRROR to the URL of one"
          fi
          echo "DEBIAN_MIRROR=$mirror" >>"$GITHUB_ENV"
      # The part planted-bugs continues where it ran out of time.
      - uses: actions/cache/restore@v4
        with:
          path: target/mutants/results.json
          key: planted-bugs-${{ github.run_id }}
          restore-keys: planted-bugs-
      - name: Run the parts that have waited longest, as root
        timeout-minutes: 340
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/long --stale 240
      - uses: actions/cache/save@v4
        if: always()
        with:
          path: target/mutants/results.json
          key: planted-bugs-${{ github.run_id }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ledger
          path: .ci/ledger.txt
          include-hidden-files: true
          overwrite: true

  # A separate job, so that the third-party programs of the checks never have a token that can push.
  record:
    needs: check
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/download-artifact@v4
        with:
          name: ledger
          path: ${{ runner.temp }}/ledger
      - name: Commit the ledger
        run: |
          cp "$RUNNER_TEMP/ledger/ledger.txt" .ci/ledger.txt
          if git diff --quiet; then exit; fi
          git config user.name 'github-actions[bot]'
          git config user.email '41898282+github-actions[bot]@users.noreply.github.com'
          git commit -m 'Record the passes of the weekly long checks' .ci/ledger.txt
          git pull --rebase origin "$GITHUB_REF_NAME"
          git push origin "HEAD:$GITHUB_REF_NAME"
