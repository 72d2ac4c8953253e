# Publishes a release when a tag such as v0.5.0 is pushed. docs/internals/releases.md lists the settings that it needs.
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

  # Each architecture is built and tried on its own hardware. Nothing is published unless both succeed.
  build:
    needs: test
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      # The build's version includes the number of commits.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component llvm-tools
      - name: Build the archive and the Debian package
        run: PGO=1 packages/release.sh "$RUNNER_TEMP/dist"
      - name: Try the archive and the Debian package
        run: |
          tar -xzf "$RUNNER_TEMP"/dist/*.tar.gz -C "$RUNNER_TEMP"
          CAUDAL_BIN=$(echo "$RUNNER_TEMP"/caudal-*/bin/caudal) .ci/round-trip
          sudo apt-get install --yes "$RUNNER_TEMP"/dist/*.deb
          CAUDAL_BIN=/usr/bin/caudal .ci/round-trip
      # The context replaces the Dockerfile's first stage, so that the image has the same binaries as the archive.
      - name: Build the image
        run: |
          tag=$IMAGE:${GITHUB_REF_NAME#v}-$ARCHITECTURE
          packages/image.sh target/release/caudal "$RUNNER_TEMP/stage/image"
          docker buildx build --load --file packages/Dockerfile --build-context "build=$RUNNER_TEMP/stage" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --tag "$tag" .
          docker run --rm -e CAUDAL_ALLOW_INSECURE=true "$tag" --check
          docker save --output "$RUNNER_TEMP/image.tar" "$tag"
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.architecture }}
          path: |
            ${{ runner.temp }}/dist
            ${{ runner.temp }}/image.tar
          if-no-files-found: error
          overwrite: true

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: release-*
          path: ${{ runner.temp }}
      - name: Collect the files and their checksums
        working-directory: ${{ runner.temp }}
        run: |
          mkdir dist
          mv release-*/dist/caudal* dist/
          cat release-*/dist/SHA256SUMS >dist/SHA256SUMS
          cd dist && sha256sum --check SHA256SUMS
      - name: Push the images, and one tag for both architectures
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          tag=$IMAGE:${GITHUB_REF_NAME#v}
          docker login "${IMAGE%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          for architecture in amd64 arm64; do
            docker load --input "$RUNNER_TEMP/release-$architecture/image.tar"
            docker push "$tag-$architecture"
          done
          docker buildx imagetools create --tag "$tag" "$tag-amd64" "$tag-arm64"
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          digest=$(docker buildx imagetools inspect --format '{{json .Manifest}}' "$IMAGE:${GITHUB_REF_NAME#v}" | jq --exit-status --raw-output .digest)
          {
            echo "Container image: \`$IMAGE:${GITHUB_REF_NAME#v}\` (\`$digest\`)"
            packages/release-notes.sh "$GITHUB_REF_NAME" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/"
          } >"$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" "$RUNNER_TEMP"/dist/* --verify-tag \
            --title "Caudal ${GITHUB_REF_NAME#v}" --notes-file "$RUNNER_TEMP/notes.md"
