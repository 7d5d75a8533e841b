# For a tag vX.Y.Z: builds the binary, the packages, the image and the chart, and attaches them to the release.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag is the version
        run: |
          version=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q}' Cargo.toml)
          if [[ $GITHUB_REF_NAME != "v$version" ]]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has version $version. Delete the tag, and see CONTRIBUTING.md."
            exit 1
          fi

  checks:
    needs: version
    uses: ./.github/workflows/ci.yml

  binary:
    needs: version
    runs-on: ubuntu-24.04
    # The binary needs the glibc that it was built with, or a newer one. The runner's own is too new for Debian 12.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # llvm-profdata must be of rustc's LLVM release, so it comes from rustup. BOLT reads the finished binary and may be older.
      - name: Install llvm-profdata and BOLT
        run: |
          rustup component add llvm-tools
          apt-get update
          apt-get install --yes --no-install-recommends bolt-16 iproute2 procps python3
      # The checkout belongs to another user than the container's, so git does not read it and the commit is passed on.
      - name: Build
        run: |
          LLVM_PROFDATA=$(rustc --print target-libdir)/../bin/llvm-profdata LLVM_BOLT=llvm-bolt-16 BUILD_COMMIT=${GITHUB_SHA:0:7} \
            scripts/release.sh vedette
      - uses: actions/upload-artifact@v4
        with:
          name: binary
          path: vedette
          if-no-files-found: error

  publish:
    needs: [checks, binary]
    # The runner has buildah, helm and gh.
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    env:
      # The toolchain of the binary: the notices name its standard library.
      RUSTUP_TOOLCHAIN: "1.100"
      BIN: ${{ github.workspace }}/target/vedette
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: binary
          path: target
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - name: Check that the binary is of the tag
        run: |
          chmod +x "$BIN"
          diff <("$BIN" --version) <(echo "vedette ${GITHUB_REF_NAME#v} (${GITHUB_SHA:0:7})")
      # The binary is published in the tarball, which also has the licences that must accompany it.
      - name: Build the packages, the image and the chart
        run: |
          mkdir target/files
          scripts/package.sh target/files
          scripts/image.sh "target/files/vedette-${GITHUB_REF_NAME#v}-image-$(dpkg --print-architecture).tar"
          scripts/package/chart.sh target/files
          cd target/files
          sha256sum vedette* >SHA256SUMS
      - name: Attach them to the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then
            gh release upload "$GITHUB_REF_NAME" target/files/* --clobber
          else
            gh release create "$GITHUB_REF_NAME" target/files/* --verify-tag --title "Vedette ${GITHUB_REF_NAME#v}" --generate-notes
          fi
