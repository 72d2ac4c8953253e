# Publishes a release when a tag such as v0.4.0 is pushed. docs/internals/releases.md lists the settings that it needs.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0
  IMAGE: ${{ vars.IMAGE_REPOSITORY }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the tag against the version and the changelog
        run: packages/release-notes.sh "$GITHUB_REF_NAME"
      - name: Check that the image has a destination
        if: env.IMAGE == ''
        run: |
          echo "::error::Set the repository variable IMAGE_REPOSITORY to REGISTRY/OWNER/caudal, and run this workflow again."
          exit 1

  test:
    needs: check
    uses: ./.github/workflows/ci.yml

  publish:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    steps:
      # The build's version includes the number of commits.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build the archive, the Debian package and their checksums
        run: packages/release.sh "$RUNNER_TEMP/dist"
      - name: Try the archive and the Debian package
        run: |
          tar -xzf "$RUNNER_TEMP"/dist/*.tar.gz -C "$RUNNER_TEMP"
          CAUDAL_BIN=$(echo "$RUNNER_TEMP"/caudal-*/bin/caudal) .ci/round-trip
          sudo apt-get install --yes "$RUNNER_TEMP"/dist/*.deb
          CAUDAL_BIN=/usr/bin/caudal .ci/round-trip
      # The context replaces the Dockerfile's first stage, so that the image has the same binaries as the archive.
      - name: Build the image
        run: |
          packages/image.sh target/release/caudal "$RUNNER_TEMP/stage/image"
          docker buildx build --load --file packages/Dockerfile --build-context "build=$RUNNER_TEMP/stage" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --tag "$IMAGE:${GITHUB_REF_NAME#v}" .
          docker run --rm "$IMAGE:${GITHUB_REF_NAME#v}" --check
      - name: Push the image
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          docker push "$IMAGE:${GITHUB_REF_NAME#v}"
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          digest=$(docker inspect --format '{{index .RepoDigests 0}}' "$IMAGE:${GITHUB_REF_NAME#v}")
          {
            echo "Container image: \`$IMAGE:${GITHUB_REF_NAME#v}\` (\`${digest#*@}\`)"
            packages/release-notes.sh "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/"
          } >"$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" "$RUNNER_TEMP"/dist/* --verify-tag \
            --title "Caudal ${GITHUB_REF_NAME#v}" --notes-file "$RUNNER_TEMP/notes.md"
